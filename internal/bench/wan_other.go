//go:build !linux

package main

import "errors"

var errNoNamespaces = errors.New("sites are network namespaces, which only Linux has")

type devices struct{}

func (*wan) open() error { return errNoNamespaces }

func (*wan) inside(int, func() error) error { return errNoNamespaces }

func (*wan) close() {}

func (*wan) enterCommand(int) []string { return nil }
