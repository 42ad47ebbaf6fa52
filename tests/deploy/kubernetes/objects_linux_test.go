//go:build integration

package kubernetes

// These types hold the fields of Kubernetes objects that the test reads.

type objectMeta struct {
	Name, Namespace, UID       string
	Labels, Annotations        map[string]string
	DeletionTimestamp          *string
	DeletionGracePeriodSeconds int
}

type podObject struct {
	Metadata objectMeta
	Spec     struct {
		NodeName        string
		Containers      []container
		Volumes         []volume
		SecurityContext struct{ RunAsUser, RunAsGroup, FSGroup uint32 }
	}
}

type container struct {
	Name, Image string
	Args        []string
	Env         []struct {
		Name, Value string
		ValueFrom   struct {
			FieldRef     *struct{ FieldPath string }
			SecretKeyRef *struct{ Name, Key string }
		}
	}
	Ports []struct {
		Name          string
		ContainerPort int
	}
	VolumeMounts                                []struct{ Name, MountPath string }
	StartupProbe, LivenessProbe, ReadinessProbe *probe
}

type probe struct {
	HTTPGet                         struct{ Path, Port string }
	PeriodSeconds, FailureThreshold int
}

type volume struct {
	Name                  string
	PersistentVolumeClaim *struct{ ClaimName string }
	ConfigMap, Secret     *fileSource
	DownwardAPI           *struct {
		Items []struct {
			Path     string
			FieldRef struct{ FieldPath string }
		}
	}
	Projected *struct {
		DefaultMode uint32
		Sources     []struct{ Secret fileSource }
	}
}

// fileSource is a ConfigMap or a Secret whose entries become files.
type fileSource struct {
	Name, SecretName string
	DefaultMode      uint32
	Items            []struct{ Key, Path string }
}

type serviceObject struct {
	Metadata objectMeta
	Spec     struct{ Ports []struct{ NodePort int } }
}

type endpointSlice struct {
	Metadata  objectMeta
	Ports     []struct{ Port int }
	Endpoints []struct {
		Addresses  []string
		Hostname   string
		Conditions struct{ Ready bool }
	}
}
