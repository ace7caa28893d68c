package main

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/ha/doozer/proto/secure"
)

// etcdTLSConfig adds TLS for clients and peers to etcdConfig. HTTP has a port of its own, because
// on a shared port with TLS etcd serves gRPC through net/http, which is slower.
const etcdTLSConfig = `
listen-client-http-urls: https://127.0.0.1:0
enable-grpc-gateway: false
client-transport-security: {trusted-ca-file: %[1]q, cert-file: %[2]q, key-file: %[3]q, client-cert-auth: true}
peer-transport-security: {trusted-ca-file: %[1]q, cert-file: %[2]q, key-file: %[3]q, client-cert-auth: true}
`

// etcdUser is the name of the restricted user.
const etcdUser = "bench"

// etcdServerName is a name in the members' certificates. npm's etcd3 sends it in place of the member's IP
// address, which Node.js refuses as the server name of a TLS handshake.
const etcdServerName = "localhost"

// startSecureEtcd starts three members with TLS and a restricted user, and writes the files. The
// user logs in by certificate, which spares etcd a bcrypt hash for each client.
func startSecureEtcd(ctx context.Context, s *system) error { return s.startSecureMembers(ctx, 3) }

// secureEtcd is startSecureEtcd for any number of members.
func secureEtcd(members int) starter {
	return func(ctx context.Context, s *system) error { return s.startSecureMembers(ctx, members) }
}

func (s *system) startSecureMembers(ctx context.Context, members int) error {
	issued, err := issueCertificates(s.dir, "member", "root", etcdUser)
	if err != nil {
		return fmt.Errorf("create etcd's certificates: %w", err)
	}
	member := issued[0]
	s.admin, s.user = login{TLS: issued[1]}, login{TLS: issued[2]}
	if err := s.startEtcdMembers(ctx, members, func(config string) string {
		return strings.ReplaceAll(config, "http://", "https://") +
			fmt.Sprintf(etcdTLSConfig, member.CA, member.Cert, member.Key)
	}); err != nil {
		return err
	}
	if err := s.enableEtcdUsers(ctx); err != nil {
		return fmt.Errorf("create etcd's users: %w", err)
	}
	return errors.Join(s.checkRestricted(ctx, rpctypes.ErrPermissionDenied), s.writeFiles(ctx))
}

// enableEtcdUsers adds root and etcdUser, each with a role of its name, and enables authentication.
func (s *system) enableEtcdUsers(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, startTime)
	defer cancel()
	c, err := s.admin.newEtcdClient(s.addrs[:1])
	if err != nil {
		return err
	}
	defer c.Close()

	collect := func(_ any, failed error) { err = errors.Join(err, failed) }
	for _, name := range []string{"root", etcdUser} {
		collect(c.UserAddWithOptions(ctx, name, "", &clientv3.UserAddOptions{NoPassword: true}))
		collect(c.RoleAdd(ctx, name))
		collect(c.UserGrantRole(ctx, name, name))
	}
	for _, dir := range userDirs() {
		collect(c.RoleGrantPermission(ctx, etcdUser, dir+"/", clientv3.GetPrefixRangeEnd(dir+"/"),
			clientv3.PermissionType(clientv3.PermReadWrite)))
	}
	collect(c.AuthEnable(ctx))
	return err
}

// issueCertificates writes a new CA into a folder, and a certificate for each common name.
func issueCertificates(dir string, names ...string) (issued []secure.Files, err error) {
	cert, key, err := secure.NewAuthority("etcd")
	if err != nil {
		return nil, err
	}
	ca, err := tls.X509KeyPair([]byte(cert), []byte(key))
	if err != nil {
		return nil, err
	}
	caFile := filepath.Join(dir, "ca.pem")
	for _, name := range names {
		f := secure.Files{CA: caFile, Cert: filepath.Join(dir, name+".pem"), Key: filepath.Join(dir, name+".key")}
		issued, err = append(issued, f), errors.Join(err, writeCertificate(ca, name, f))
	}
	return issued, errors.Join(err, os.WriteFile(caFile, []byte(cert), 0o600))
}

// writeCertificate writes a certificate for loopback, with the type of key that Doozer's nodes have.
func writeCertificate(ca tls.Certificate, name string, to secure.Files) error {
	private, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return err
	}
	key, err := x509.MarshalPKCS8PrivateKey(private)
	if err != nil {
		return err
	}
	cert, err := x509.CreateCertificate(rand.Reader, &x509.Certificate{
		Subject: pkix.Name{CommonName: name}, IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)}, DNSNames: []string{etcdServerName},
		NotBefore: ca.Leaf.NotBefore, NotAfter: ca.Leaf.NotAfter, KeyUsage: x509.KeyUsageDigitalSignature,
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth},
	}, ca.Leaf, private.Public(), ca.PrivateKey)
	if err != nil {
		return err
	}
	return errors.Join(
		os.WriteFile(to.Cert, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: cert}), 0o600),
		os.WriteFile(to.Key, pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key}), 0o600))
}
