package ctlvalue

import (
	"strings"
	"testing"
)

const someID = "TODGJ74JPKBC2L4S"

func TestRightValues(t *testing.T) {
	for path, values := range map[string][]string{
		"/ctl/lease":                       {"10s", "500ms\n", "1h", "1m30s"},
		"/ctl/quota/a":                     {"10MB\n", "500000", "1.5GiB", "1,000,000", "0"},
		"/ctl/quota/.":                     {"10MB"},
		"/ctl/cal/0":                       {"", "\n", someID},
		"/ctl/name":                        {"local"},
		"/ctl/link/a/b":                    {"session.1"},
		"/ctl/ns/local/x":                  {"10.0.0.1:8046", "host\n", "::1", "[::1]:8046"},
		"/ctl/boot/local":                  {someID},
		"/ctl/node/" + someID + "/addr":    {"10.0.0.1:8046"},
		"/ctl/node/" + someID + "/leaving": {"true"},
		"/ctl/node/" + someID + "/applied": {"16384"},
		"/ctl/node/" + someID + "/version": {"what you like"},
		"/ctl/backup/a":                    {"what you like"},
		"/ctl/recovery/durable":            {"true", "false\n"},
		"/ctl/user/deploy":                 {"read /app/**\nwrite /app/web/*\n", "admin", ""},
		"/lease":                           {"what you like"},
	} {
		for _, value := range values {
			if err := Check(path, []byte(value)); err != nil {
				t.Errorf("%s = %q: %v", path, value, err)
			}
		}
	}
}

// An empty value does not mean that there is to be none: the error says what does.
func TestEmptyValues(t *testing.T) {
	for path, want := range map[string]string{
		"/ctl/lease":   "the value is empty: to restore the default of 6s, delete the file",
		"/ctl/quota/a": "the value is empty: to remove the quota, delete the file",
	} {
		for _, value := range []string{"", "\n", " \r\n"} {
			if err := Check(path, []byte(value)); err == nil || err.Error() != want {
				t.Errorf("%s = %q: %v, want %q", path, value, err, want)
			}
		}
	}
}

// TestWrongValues shows the right form for each value that would have no effect, or another one.
func TestWrongValues(t *testing.T) {
	for path, c := range map[string]struct {
		values []string
		want   string
	}{
		"/ctl/lease":            {[]string{"30", "10", "2h", "1 minute", "1,5s", "1d"}, "as in 10s"},
		"/ctl/quota/a/b":        {[]string{"10gigs", "-1", "\ufeff10MB"}, "as in 64MB"},
		"/ctl/quota/.":          {[]string{"1,5GB"}, "write 1.5GB"},
		"/ctl/quota":            {[]string{"10MB"}, "/ctl/quota/."},
		"/ctl/user/deploy":      {[]string{"reads /app", "secret x"}, "line 1: "},
		"/ctl/user/a/b":         {[]string{"admin"}, "is not a valid user name"},
		"/ctl/recovery/durable": {[]string{"yes", "", "1"}, "neither true nor false"},
		"/ctl/cal/0": {
			[]string{someID + "\n", "x", strings.ToLower(someID), strings.Repeat("x", 1<<20)},
			"16 characters",
		},
		"/ctl/name":                         {[]string{"local\n", "", "a/b"}, "A-Z a-z"},
		"/ctl/link/b":                       {[]string{"for 8785h"}, "at most a year"},
		"/ctl/link/a":                       {[]string{"s\n", "", "for 1ms", "for 1m\n"}, "name of a session"},
		"/ctl/ns/local/x":                   {[]string{"", "a b", "doozer:?ca=a"}, "host:port"},
		"/ctl/node/" + someID + "/addr":     {[]string{"", "10.0.0.1:8046\n", "a:http"}, "host:port"},
		"/ctl/node/" + someID + "/writable": {[]string{"false", "true\n"}, "delete the file"},
		"/ctl/node/" + someID + "/applied":  {[]string{"x"}, "a revision"},
	} {
		for _, value := range c.values {
			if err := Check(path, []byte(value)); err == nil || !strings.Contains(err.Error(), c.want) {
				t.Errorf("%s = %.50q: %v, want an error with %q", path, value, err, c.want)
			}
		}
	}
}

// Known files stay files, and known directories stay directories.
func TestWrongPlaces(t *testing.T) {
	for want, paths := range map[string][]string{
		"not a directory: the cluster needs /ctl/lease as a file":            {"/ctl/lease/jobs", "/ctl/lease/a/b"},
		"not a directory: the cluster needs /ctl/raised-max-bytes as a file": {"/ctl/raised-max-bytes/x"},
		"not a directory: the cluster needs /ctl/err as a file":              {"/ctl/err/x"},
		"not a directory: the cluster needs /ctl/recovery/durable as a file": {"/ctl/recovery/durable/x"},
		"not a directory: the cluster needs /ctl/sess/s as a file":           {"/ctl/sess/s/x"},
		"not a directory: the cluster needs /ctl/link/ctl/sess/s as a file":  {"/ctl/link/ctl/sess/s/x"},
		"not a directory: the cluster needs /ctl/node/N/addr as a file":      {"/ctl/node/N/addr/x"},
		"is a directory: the cluster needs": {
			"/ctl", "/ctl/sess", "/ctl/gone", "/ctl/link", "/ctl/link/ctl", "/ctl/link/ctl/sess", "/ctl/drained",
			"/ctl/unhealthy", "/ctl/link/ctl/unhealthy", "/ctl/deleted", "/ctl/node", "/ctl/node/N", "/ctl/recovery",
			"/ctl/recovery/saved", "/ctl/backup", "/ctl/roll",
		},
	} {
		for _, path := range paths {
			if err := Check(path, []byte("30s")); err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("%s: %v, want %q", path, err, want)
			}
		}
	}
	for _, path := range []string{
		"/ctl/own", "/ctl/own/x", "/ctl/leases/x", "/ctl/sess/s", "/ctl/drained/a/b", "/ctl/link/a", "/ctl/link/ctl/lease",
		"/ctl/link/ctl/roll/s-1", "/ctl/link/ctl/unhealthy/a/b", "/ctl/recovery/own", "/ctl/backup/a/b", "/ctl/link/ctlx",
	} {
		if err := Check(path, []byte("30s")); err != nil {
			t.Errorf("%s: %v", path, err)
		}
	}
}

func TestFilesThatNeverEnd(t *testing.T) {
	for _, file := range []string{"/ctl/recovery/durable", "/ctl/format", "/ctl/name", "/ctl/id"} {
		for _, link := range []string{"for 1h0m0s", "session"} {
			if err := Check("/ctl/link"+file, []byte(link)); err == nil || !strings.Contains(err.Error(), "never deletes "+file) {
				t.Errorf("%s %s: %v", file, link, err)
			}
		}
	}
}
