package main

import (
	"cmp"
	"context"
	"io"
	"io/fs"
	"os"
	"slices"
	"strings"
	"time"
)

// This file handles a snapshot that arrives on standard input, as through "kubectl exec -i".

// inputSilence is how long drainInput waits for more input. Without this limit, a writer that keeps the
// pipe open would block it forever.
const inputSilence = 5 * time.Second

// isPipe reports whether the result of a Stat describes a pipe.
func isPipe(info fs.FileInfo, err error) bool { return err == nil && info.Mode()&fs.ModeNamedPipe != 0 }

// readsPipedInput reports whether an argument names standard input, and that is a pipe.
func readsPipedInput(args []string, stdin *os.File) bool {
	return slices.ContainsFunc(args, func(arg string) bool { return strings.HasSuffix(arg, "/dev/stdin") }) &&
		isPipe(stdin.Stat())
}

// drainInput discards the input that the command has not read, as after a failure. A container runtime
// keeps the pipe open after the command has ended, so its write would block, and "kubectl exec" would
// hang.
func drainInput(ctx context.Context, input io.Reader) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	silence := time.AfterFunc(inputSilence, cancel)
	defer silence.Stop()

	go func() {
		defer cancel()
		for buf := make([]byte, 64<<10); ctx.Err() == nil; silence.Reset(inputSilence) {
			if _, err := input.Read(buf); err != nil {
				return
			}
		}
	}()
	<-ctx.Done()
}

// spoolPipe returns a path that can be read repeatedly: a temporary copy of a pipe, or else the same
// path. remove deletes that copy.
func spoolPipe(ctx context.Context, path string) (readable string, remove func(), err error) {
	if !isPipe(os.Stat(path)) {
		return path, func() {}, nil
	}
	pipe, err := os.Open(path)
	if err != nil {
		return "", nil, err
	}
	defer pipe.Close()
	defer context.AfterFunc(ctx, func() { pipe.Close() })() // closing the pipe interrupts a blocked read

	spool, err := os.CreateTemp("", "doozer-*.snap")
	if err != nil {
		return "", nil, err
	}
	remove = func() { os.Remove(spool.Name()) }
	_, err = io.Copy(spool, pipe)
	if err = cmp.Or(context.Cause(ctx), err, spool.Close()); err != nil {
		remove()
		return "", nil, err
	}
	return spool.Name(), remove, nil
}
