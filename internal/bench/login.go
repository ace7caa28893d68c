package main

import (
	"context"
	"crypto/tls"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"google.golang.org/grpc"
	"google.golang.org/grpc/connectivity"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/sys/netenv"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/proto/secure"
)

// userDirs returns the only directories that the restricted user may read and write.
func userDirs() []string { return []string{filesDir, watchDir, configDir, programsDir} }

// login holds a client's credentials. The zero value is for a cluster without TLS and users.
type login struct {
	TLS    secure.Files
	Secret string // for Doozer; etcd takes the user from the certificate
}

// doozerConfig returns the default settings of Doozer's client, with the credentials.
func (l login) doozerConfig() client.Config { return client.Config{TLS: l.TLS, Secret: l.Secret} }

func (l login) dialDoozer(ctx context.Context, addr string) (libraryClient, error) {
	c, err := l.doozerConfig().Dial(ctx, addr)
	return doozerClient{c}, err
}

// tlsConfig returns the settings for other clients than Doozer's; nil without TLS.
func (l login) tlsConfig() (cfg *tls.Config, err error) {
	if l.TLS.CA == "" {
		return nil, nil
	}
	cfg = &tls.Config{MinVersion: tls.VersionTLS13}
	if cfg.RootCAs, err = secure.ReadAuthorities(l.TLS.CA); err != nil || l.TLS.Cert == "" {
		return cfg, err
	}
	pair, err := secure.ReadPair(l.TLS.Cert, l.TLS.Key)
	cfg.Certificates = []tls.Certificate{pair}
	return cfg, err
}

// newEtcdClient returns a client that connects in the background, unless it has to log in.
func (l login) newEtcdClient(addrs []string, options ...grpc.DialOption) (*clientv3.Client, error) {
	cfg, err := l.tlsConfig()
	if err != nil {
		return nil, err
	}
	settings := clientv3.Config{
		Endpoints: addrs, TLS: cfg, DialOptions: options,
		Logger: zap.NewNop(), // errors are returned anyway
	}
	if l.Secret != "" { // for doozer-etcd
		settings.Username, settings.Password, _ = strings.Cut(l.Secret, ":")
		settings.DialTimeout = startTime
	}
	return clientv3.New(settings)
}

// dialEtcd waits for the connection, as dialDoozer does, so that no load includes a handshake.
func (l login) dialEtcd(ctx context.Context, addr string) (libraryClient, error) {
	c, err := l.newEtcdClient([]string{addr})
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, startTime)
	defer cancel()
	link := c.ActiveConnection()
	link.Connect()
	for state := link.GetState(); state != connectivity.Ready; state = link.GetState() {
		if !link.WaitForStateChange(ctx, state) {
			c.Close()
			return nil, fmt.Errorf("connect to %s: %v: %w", addr, state, context.Cause(ctx))
		}
	}
	return etcdClient{c}, nil
}

// dialFrames connects and logs in without a client library.
func (l login) dialFrames(ctx context.Context, addr string) (frames, error) {
	c, err := netenv.Dial(ctx, "tcp", addr)
	if err != nil || l == (login{}) {
		return frames{c}, err
	}
	c.SetDeadline(time.Now().Add(startTime)) // a load sets its own
	if c, err = l.TLS.Call(ctx, c, addr); err != nil {
		return frames{}, err
	}
	if err := presentSecret(c, l.Secret); err != nil {
		c.Close()
		return frames{}, fmt.Errorf("log in at %s: %w", addr, err)
	}
	return frames{c}, nil
}

// presentSecret sends ACCESS, and checks the answer.
func presentSecret(c net.Conn, secret string) error {
	q := &proto.Request{Tag: new(int32(0)), Verb: proto.Request_ACCESS.Enum(), Value: []byte(secret)}
	if _, err := c.Write(proto.AppendFrame(nil, q)); err != nil {
		return err
	}
	var size uint32
	if err := binary.Read(c, binary.BigEndian, &size); err != nil {
		return err
	}
	var a proto.Answer
	msg, err := io.ReadAll(io.LimitReader(c, int64(size)))
	if err = errors.Join(err, a.Decode(msg)); err == nil && a.Failed {
		err = fmt.Errorf("%v %s", a.ErrCode, a.Detail)
	}
	return err
}

// checkRestricted returns an error unless the loads' user is denied a file outside of userDirs.
// Otherwise a table would claim checks that a system does not make.
func (s *system) checkRestricted(ctx context.Context, denied error) error {
	c, err := s.dial(ctx, s.addrs[0])
	if err != nil {
		return err
	}
	defer c.Close()
	if _, err := c.get(ctx, "/private"); !errors.Is(err, denied) {
		return errors.Join(fmt.Errorf("%s does not restrict its user", s.name), err)
	}
	return nil
}
