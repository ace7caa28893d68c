package main

// The tests add this file to their variants of a recipe: see variant_test.go.

import (
	"context"
	"errors"
	"os"
	"strconv"
	"strings"
	"time"
)

func setting(name string, usual int64) int64 {
	if n, err := strconv.ParseInt(os.Getenv(name), 10, 64); err == nil {
		return n
	}
	return usual
}

var times = strings.Fields(os.Getenv("CLOCK"))

func fakeClock() int64 {
	now, _ := strconv.ParseInt(times[0], 10, 64)
	if len(times) > 1 {
		times = times[1:]
	}
	return now
}

var stopped context.Context

func fakeJob(input []byte) (string, error) {
	switch string(input) {
	case "fail":
		return "", errors.New("bad input")
	case "large":
		return strings.Repeat("x", 50000), nil
	case "until the signal":
		<-stopped.Done()
	case "until the gate opens":
		for _, err := os.Stat(os.Getenv("GATE")); err != nil; _, err = os.Stat(os.Getenv("GATE")) {
			time.Sleep(10 * time.Millisecond)
		}
	}
	return "ok", nil
}
