// Holder is a long-running client of etcd, for the tests of the packages. It keeps a session, and
// prints each value of a key. It exits when it loses the session or the watch.
//
//	holder <endpoints> <user>:<password> <file of CAs> <key>
package main

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"log"
	"os"
	"strings"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
)

func main() {
	if len(os.Args) != 5 {
		log.Fatal("usage: holder <endpoints> <user>:<password> <file of CAs> <key>")
	}
	cfg := clientv3.Config{Endpoints: strings.Split(os.Args[1], ","), TLS: trustFile(os.Args[3])}
	cfg.Username, cfg.Password, _ = strings.Cut(os.Args[2], ":")
	log.Fatal(hold(context.Background(), cfg, os.Args[4]))
}

// trustFile reads the CAs for each connection, so that a rotation needs no restart.
func trustFile(path string) *tls.Config {
	return &tls.Config{InsecureSkipVerify: true, VerifyConnection: func(s tls.ConnectionState) error {
		text, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		roots := x509.NewCertPool()
		roots.AppendCertsFromPEM(text)
		_, err = s.PeerCertificates[0].Verify(x509.VerifyOptions{Roots: roots, DNSName: s.ServerName})
		return err
	}}
}

// hold returns why the session or the watch has ended.
func hold(ctx context.Context, cfg clientv3.Config, key string) error {
	c, err := clientv3.New(cfg)
	if err != nil {
		return fmt.Errorf("log in: %w", err)
	}
	defer c.Close()
	session, err := concurrency.NewSession(c, concurrency.WithTTL(15))
	if err != nil {
		return fmt.Errorf("open a session: %w", err)
	}

	changes := c.Watch(ctx, key, clientv3.WithCreatedNotify())
	fmt.Println("watching")
	for {
		select {
		case <-session.Done():
			return errors.New("the session is lost")
		case batch, isOpen := <-changes:
			if !isOpen || batch.Err() != nil {
				return errors.Join(errors.New("the watch is lost"), batch.Err())
			}
			for _, ev := range batch.Events {
				fmt.Printf("%s\n", ev.Kv.Value)
			}
		}
	}
}
