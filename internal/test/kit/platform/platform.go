// Package platform has the environments in which containers, pods and CI jobs run programs. Doozer has
// to behave in each of them as it does in a login shell.
package platform

import (
	"fmt"
	"slices"
	"strings"
)

// Platform is the environment of one kind of process.
type Platform struct {
	Name      string
	Variables []string // in the form of os.Environ, with HOME
}

// All returns a container, a pod and a CI job. None has a home directory that a program can write.
func All() []Platform {
	return []Platform{
		{"container", slices.Concat(containerLink("DOOZER"), containerLink("DOOZERD"), strings.Fields(container))},
		{"pod", slices.Concat(service("kubernetes", 443), service("doozer", 8046), service("doozer-ready", 8046),
			service("doozer-etcd", 2379), service("doozerd", 8046), strings.Fields(pod))},
		{"ci", strings.Fields(ciJob)},
	}
}

// Union returns a platform with the variables of all platforms, like a CI job in a pod.
func Union() Platform {
	union := Platform{Name: "all"}
	for _, p := range All() {
		union.Variables = append(union.Variables, p.Variables...)
	}
	return union
}

// The variables other than those of links. Not even root can create a file in /proc.
const (
	container = `HOME=/proc HOSTNAME=4f1c2b7d9e03 container=oci LANG=C.UTF-8`
	pod       = `HOME= HOSTNAME=web-7c9d8f6b5-x2k4q POD=web-7c9d8f6b5-x2k4q NAMESPACE=shop`
	ciJob     = `HOME=/nonexistent CI=true DEBIAN_FRONTEND=noninteractive
		GITHUB_ACTIONS=true GITHUB_REF=refs/heads/main GITHUB_RUN_ID=42 GITHUB_TOKEN= GITHUB_HEAD_REF= RUNNER_OS=Linux
		GITLAB_CI=true GITLAB_USER_LOGIN=ann CI_JOB_ID=42 CI_PROJECT_NAME=doozer CI_COMMIT_TAG=
		DOCKER_HOST=tcp://127.0.0.1:2376 DOCKER_TLS_VERIFY=1 DOCKER_TLS_CERTDIR=/certs DOCKER_CERT_PATH=/certs/client
		DOCKER_TLS_CA=/certs/ca.pem DOCKER_TLS_CERT=/certs/cert.pem DOCKER_TLS_KEY=/certs/key.pem
		DOCKER_USER=ann DOCKER_URL=unix:///run/docker.sock DOCKER_SECRET=hush`
)

// host is the address of all links. No program should dial it, and one that does stays on this machine.
const host = "127.0.0.9"

// ports returns the variables that Docker and Kubernetes both set for a link.
func ports(name string, port int) []string {
	return strings.Fields(fmt.Sprintf(`%[1]s_PORT=tcp://%[2]s:%[3]d %[1]s_PORT_%[3]d_TCP=tcp://%[2]s:%[3]d
		%[1]s_PORT_%[3]d_TCP_ADDR=%[2]s %[1]s_PORT_%[3]d_TCP_PORT=%[3]d %[1]s_PORT_%[3]d_TCP_PROTO=tcp`, name, host, port))
}

// service returns the variables that Kubernetes sets for a Service.
func service(name string, port int) []string {
	name = strings.ToUpper(strings.ReplaceAll(name, "-", "_"))
	return append(ports(name, port), name+"_SERVICE_HOST="+host, fmt.Sprint(name, "_SERVICE_PORT=", port),
		fmt.Sprint(name, "_SERVICE_PORT_CLIENT=", port))
}

// containerLink returns the variables that "docker run --link" sets for a container of Doozer's image.
func containerLink(name string) []string {
	return append(ports(name, 8046), name+"_NAME=/web/"+strings.ToLower(name), name+"_ENV_DOOZERD_L=0.0.0.0:8046",
		name+"_ENV_DOOZERD_VOLUME=/journal")
}
