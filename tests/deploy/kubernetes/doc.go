// Package kubernetes tests the Helm chart in deploy/helm against a real etcd, API server, controller manager and
// scheduler. No container engine is available, so the test takes the place of the kubelet, the cluster DNS and
// kube-proxy: it runs each pod's command with the pod's arguments, variables, files and user, in a root directory and a
// network namespace of its own.
//
// Image pulls, storage drivers, load balancers and resource limits are not tested.
package kubernetes
