package kubernetes_test

import "encoding/json"

// object has those fields of all kinds of objects that the tests read.
type object struct {
	Kind     string
	Metadata metadata
	Type     string            // of a Secret
	Data     map[string][]byte // of a Secret
	Spec     struct {
		Selector json.RawMessage

		// Of a Service.
		ClusterIP                string
		PublishNotReadyAddresses bool
		Ports                    []struct{ Port, TargetPort int }

		// Of a PodDisruptionBudget.
		MaxUnavailable int

		// Of a StatefulSet or a Deployment.
		Replicas                         int
		ServiceName, PodManagementPolicy string
		Template                         podTemplate
		VolumeClaimTemplates             []struct {
			Metadata metadata
			Spec     struct {
				StorageClassName string
				AccessModes      []string
				Resources        resources
			}
		}

		// Of a PodMonitor.
		PodMetricsEndpoints []endpoint

		// Of a PrometheusRule.
		Groups []struct {
			Rules []struct {
				Alert, Expr string
				Labels      map[string]string
			}
		}
	}
}

type metadata struct {
	Name, UID           string
	Generation          int
	Labels, Annotations map[string]string
}

type resources struct{ Requests, Limits map[string]string }

type podTemplate struct {
	Metadata metadata
	Spec     struct {
		TerminationGracePeriodSeconds int
		PriorityClassName             string
		NodeSelector                  map[string]string
		Tolerations                   []struct{ Key string }
		ImagePullSecrets              []struct{ Name string }
		SecurityContext               struct{ RunAsUser, FSGroup int }
		Containers                    []container
		TopologySpreadConstraints     []struct{ TopologyKey, WhenUnsatisfiable string }
		Affinity                      struct {
			PodAntiAffinity map[string]json.RawMessage
		}
		Volumes []struct {
			Name   string
			Secret struct {
				SecretName  string
				DefaultMode uint32
				Items       []struct{ Key, Path string }
			}
		}
	}
}

type container struct {
	Name, Image string
	Args        []string
	EnvFrom     []struct{ SecretRef struct{ Name string } }
	Env         []struct {
		Name, Value string
		ValueFrom   struct {
			FieldRef        struct{ FieldPath string }
			SecretKeyRef    secretKey
			ConfigMapKeyRef secretKey
		}
	}
	Ports []struct {
		Name          string
		ContainerPort int
	}
	Resources                     resources
	ReadinessProbe, LivenessProbe probe
	VolumeMounts                  []struct{ Name, MountPath string }
}

// port returns the number of a named port, or 0.
func (c container) port(name string) int {
	for _, p := range c.Ports {
		if p.Name == name {
			return p.ContainerPort
		}
	}
	return 0
}

type probe struct {
	HTTPGet             struct{ Scheme, Port, Path string }
	FailureThreshold    int
	InitialDelaySeconds int

	TerminationGracePeriodSeconds int
}

type secretKey struct{ Name, Key string }

// endpoint says how Prometheus reads the metrics of a pod.
type endpoint struct {
	Port, Scheme string
	BasicAuth    struct{ Username, Password secretKey }
	TLSConfig    struct {
		ServerName string
		CA, Cert   struct{ Secret secretKey }
		KeySecret  secretKey
	}
}

// selectedApp returns the value that the object's selector wants for the label "app". It is "" if
// the selector has other labels, too.
func (o object) selectedApp() string {
	var selector struct{ MatchLabels map[string]string }
	labels := any(&selector)
	if o.Kind == "Service" {
		labels = &selector.MatchLabels
	}
	if json.Unmarshal(o.Spec.Selector, labels) != nil || len(selector.MatchLabels) != 1 {
		return ""
	}
	return selector.MatchLabels["app"]
}
