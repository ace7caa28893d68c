package main

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"strings"

	"github.com/ha/doozer/internal/test/kit/apiserver"
	"github.com/ha/doozer/internal/test/kit/testcluster"
)

const (
	kubePods       = 500
	kubeConfigMaps = 100 // a quarter of each size, 25 MB in all
	kubeVersions   = 3   // each object is created, and then replaced twice
	kubeNamespace  = "/api/v1/namespaces/bench"
)

// forKubernetes starts the shipped cluster with gateways, at which the user has a certificate.
func (b build) forKubernetes() starter {
	return func(ctx context.Context, s *system) error {
		issued, err := issueCertificates(s.dir, "app")
		if err != nil {
			return err
		}
		user := issued[0]
		err = b.shippedWith(testcluster.Config{
			Settings: []string{"etcd = :0", "etcdca = " + user.CA},
			Ports:    []string{"-etcd"},
			Rights:   []string{"write /etcd/**"},
		})(ctx, s)
		if err != nil {
			return err
		}
		user.CA = s.cluster.CA
		s.user, s.addrs = login{TLS: user}, s.cluster.PortAddrs("-etcd")
		return s.cluster.AwaitEtcd(ctx)
	}
}

// kubeObject has the fields of namespaces, pods and ConfigMaps that the load uses.
type kubeObject struct {
	Metadata struct {
		Name        string            `json:"name"`
		Annotations map[string][]byte `json:"annotations,omitempty"`
	} `json:"metadata"`
	Spec       json.RawMessage   `json:"spec,omitempty"`
	BinaryData map[string][]byte `json:"binaryData,omitempty"`
}

// setVersion gives the object of a number the content of a version, and returns its collection.
func (o *kubeObject) setVersion(number, version int) (collection string) {
	payload := func(size int) map[string][]byte {
		return map[string][]byte{"payload": randomize(make([]byte, size), number*kubeVersions+version)}
	}
	o.Metadata.Name = fmt.Sprint("object-", number)
	if number >= kubePods {
		o.BinaryData = payload([]int{1000, 10_000, 100_000, 900_000}[number%4])
		return kubeNamespace + "/configmaps"
	}
	o.Metadata.Annotations = payload(1500) // a stored pod then has about 3 kB
	if o.Spec == nil {
		o.Spec = json.RawMessage(`{"containers": [{"name": "app", "image": "app:1"}]}`)
	}
	return kubeNamespace + "/pods"
}

// measureKubernetes measures the store's memory, without that of kube-apiserver.
func measureKubernetes(ctx context.Context, s *system, add record) error {
	dir, err := os.MkdirTemp(s.dir, "kubernetes")
	if err != nil {
		return err
	}
	issued, err := issueCertificates(dir, apiserver.Program)
	if err != nil {
		return err
	}
	server, err := apiserver.Start(ctx, dir, issued[0], "--etcd-servers=https://"+strings.Join(s.addrs, ",https://"),
		"--etcd-cafile="+s.user.TLS.CA, "--etcd-certfile="+s.user.TLS.Cert, "--etcd-keyfile="+s.user.TLS.Key,
		"--etcd-prefix="+filesDir+"/registry", "--request-timeout="+valuesTime.String(),
		"--etcd-compaction-interval=0") // its key is outside of the prefix, and no load lasts until the first one
	if err != nil {
		return err
	}
	defer server.Kill()

	var namespace kubeObject
	namespace.Metadata.Name = "bench"
	if _, err := callKubernetes(ctx, server, http.MethodPost, "/api/v1/namespaces", namespace); err != nil {
		return err
	}
	err = forEach(ctx, kubePods+kubeConfigMaps, func(number int) error { return writeVersions(ctx, server, number) })
	if err != nil {
		return err
	}
	return s.recordMemory(ctx, underKube, add)
}

// writeVersions writes all versions of an object, and reads the last one back from the store.
func writeVersions(ctx context.Context, server *apiserver.Server, number int) error {
	var want kubeObject
	collection := want.setVersion(number, 0)
	path := collection + "/" + want.Metadata.Name
	got, err := callKubernetes(ctx, server, http.MethodPost, collection, want)
	want.Spec = got.Spec // with the defaults, which an update must keep
	for version := 1; version < kubeVersions && err == nil; version++ {
		want.setVersion(number, version)
		_, err = callKubernetes(ctx, server, http.MethodPut, path, want)
	}
	if err != nil {
		return err
	}
	got, err = callKubernetes(ctx, server, http.MethodGet, path, nil)
	same := func(a, b map[string][]byte) bool { return bytes.Equal(a["payload"], b["payload"]) }
	if err == nil && !(same(got.BinaryData, want.BinaryData) && same(got.Metadata.Annotations, want.Metadata.Annotations)) {
		err = fmt.Errorf("%w: %s lacks its last value", errWrong, path)
	}
	return err
}

func callKubernetes(ctx context.Context, server *apiserver.Server, method, path string, object any) (kubeObject, error) {
	var got kubeObject
	status, body := server.Call(ctx, method, path, object)
	if status != http.StatusOK && status != http.StatusCreated {
		return got, fmt.Errorf("%s %s: status %d: %.500s", method, path, status, body)
	}
	err := json.Unmarshal(body, &got)
	return got, err
}
