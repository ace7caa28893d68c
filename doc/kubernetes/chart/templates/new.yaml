{{- /* The time is not in the pods' template, so that its removal restarts no pod. */ -}}
{{- with include "doozer.newUntil" . -}}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "doozer.name" $ }}-new
  labels: {{- include "doozer.labels" $ | nindent 4 }}
data:
  until: {{ quote . }}
{{- end }}
