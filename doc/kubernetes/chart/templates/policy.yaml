{{- /*
The rules of checks.yaml for a running StatefulSet, at the API server. So they also hold for "helm template", "helm
rollback" and kubectl. "kubectl scale" passes, because it writes a subresource.
*/ -}}
{{- if .Values.admissionPolicy }}
{{- $name := include "doozer.name" . -}}
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: {{ $name }}.{{ .Release.Namespace }}
  labels: {{- include "doozer.labels" . | nindent 4 }}
spec:
  matchConstraints:
    namespaceSelector:
      matchLabels: {kubernetes.io/metadata.name: {{ quote .Release.Namespace }}}
    resourceRules:
      - {apiGroups: [apps], apiVersions: [v1], operations: [UPDATE], resources: [statefulsets], resourceNames: [{{ $name }}]}
  variables:
    - name: ready
      expression: oldObject.status.?readyReplicas.orValue(0)
    - name: atFirstPod
      expression: >-
        oldObject.status.?currentRevision.orValue('') != oldObject.status.?updateRevision.orValue('') &&
        oldObject.status.?updatedReplicas.orValue(0) == 1 && variables.ready + 1 == oldObject.spec.replicas
    - name: allowed
      expression: oldObject.metadata.?annotations[?'doozer/allow-outage'].orValue('') == string(oldObject.metadata.generation)
  validations:
    - expression: object.spec.replicas == oldObject.spec.replicas
      message: "the number of pods differs. Change the members first: doozer help doc/kubernetes-runbook.md#change-the-number-of-nodes"
    - expression: >-
        object.spec.template == oldObject.spec.template || variables.ready != oldObject.spec.replicas / 2 + 1 ||
        variables.atFirstPod || variables.allowed
      messageExpression: >-
        'too few pods are ready, so replacing one would stop all writes. Repair the others first. To accept the outage once:
        kubectl -n {{ .Release.Namespace }} annotate --overwrite statefulset {{ $name }} doozer/allow-outage=' +
        string(oldObject.metadata.generation)
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: {{ $name }}.{{ .Release.Namespace }}
  labels: {{- include "doozer.labels" . | nindent 4 }}
spec:
  policyName: {{ $name }}.{{ .Release.Namespace }}
  validationActions: [Deny]
{{- end }}
