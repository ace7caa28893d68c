package ownhosts

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"net/http"
	"time"
)

// ListenForMetrics listens at addr for a program that serves nothing else over HTTP, and logs the URL of
// its metrics. serve then serves h until its context ends, with neither TLS nor passwords. Like a node's
// web UI, it refuses foreign host names, to prevent DNS rebinding.
func ListenForMetrics(addr string, h http.Handler, log *slog.Logger) (serve func(context.Context), err error) {
	l, err := net.Listen("tcp", addr)
	if err != nil {
		return nil, err
	}
	log.Info("serves metrics", "url", "http://"+l.Addr().String()+"/metrics")

	host, _, _ := net.SplitHostPort(addr) // cannot fail, since net.Listen accepted addr
	srv := &http.Server{
		Handler:        New(host).Guard(h),
		ReadTimeout:    10 * time.Second,
		WriteTimeout:   30 * time.Second,
		MaxHeaderBytes: 16 << 10,
	}
	return func(ctx context.Context) {
		defer context.AfterFunc(ctx, func() { srv.Close() })()
		if err := srv.Serve(l); !errors.Is(err, http.ErrServerClosed) {
			log.Error("metrics are no longer served", "err", err)
		}
	}, nil
}

// Guard refuses requests for hosts that are not in the set.
func (s Set) Guard(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !s.Allows(r.Host) {
			http.Error(w, "this host name is not allowed; ask by IP address, as localhost, or by the name in -listen",
				http.StatusForbidden)
			return
		}
		next.ServeHTTP(w, r)
	})
}
