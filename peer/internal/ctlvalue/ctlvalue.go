// Package ctlvalue checks the values that clients write to files below /ctl. Nodes and clients act
// on these files, so a wrong value would have no effect, or another one than was meant.
package ctlvalue

import (
	"errors"
	"fmt"
	"net"
	"strings"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/hostport"
	"github.com/ha/doozer/internal/quantity"
	"github.com/ha/doozer/internal/rights"
	"github.com/ha/doozer/peer/internal/handshake"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/store"
)

// maxValue is longer than any value that a valueChecker accepts.
const maxValue = 2 * store.MaxPath

// Check returns an error if the cluster could not use the value of a file, or would misread it.
func Check(path string, value []byte) error {
	if check := valueChecker(path); check != nil {
		return check(string(value[:min(len(value), maxValue)]))
	}
	return nil
}

// valueChecker returns the check for a file under /ctl that nodes or clients act on. It returns nil
// for all other files, which may have any value.
func valueChecker(path string) func(text string) error {
	if !ctl.Contains(path) {
		return nil
	}
	if path == ctl.Durable {
		return checkDurable
	}

	switch top, below := ctl.CutTop(path); top {
	case ctl.Lease:
		return checkLease
	case ctl.Quotas:
		if below == "" {
			return refuseQuotaDir
		}
		return checkQuota
	case ctl.Slots:
		return checkSlot
	case ctl.Founders:
		return checkID
	case ctl.Name:
		return checkClusterName
	case ctl.Links:
		if strings.HasPrefix("/"+below, ctl.Users+"/") {
			return checkUserLink
		}
		return checkLink
	case ctl.Services:
		return func(addr string) error { return checkAddress(strings.TrimSpace(addr)) }
	case ctl.Users:
		return func(text string) error {
			_, err := rights.Parse(below, []byte(text))
			return err
		}
	case ctl.Nodes:
		return nodeFileChecker(below[strings.LastIndex(below, "/")+1:])
	}
	return nil
}

// nodeFileChecker returns the check for an entry of a node's directory.
func nodeFileChecker(entry string) func(text string) error {
	switch entry {
	case ctl.Addr:
		return checkAddress
	case ctl.Applied:
		return checkRevision
	case ctl.Writable, ctl.Leaving:
		return checkTrue
	}
	return nil
}

func checkDurable(text string) error {
	switch strings.TrimSpace(text) {
	case ctl.DurableOn, ctl.DurableOff, ctl.DurableOffNow:
		return nil
	}
	return fmt.Errorf("%.40q is neither true nor false", text)
}

func checkLease(text string) error {
	if strings.TrimSpace(text) == "" {
		return fmt.Errorf("the value is empty: to restore the default of %v, delete the file", proto.DefaultLease)
	}
	_, err := proto.ParseLease([]byte(text))
	return err
}

func checkQuota(text string) error {
	if strings.TrimSpace(text) == "" {
		return errors.New("the value is empty: to remove the quota, delete the file")
	}
	_, err := quantity.ParseSize(text)
	return err
}

func refuseQuotaDir(string) error {
	return fmt.Errorf("%s is a directory: write the quota of the whole tree to %[1]s/. and that of /a to %[1]s/a",
		ctl.Quotas)
}

// checkSlot accepts a blank line as an empty slot.
func checkSlot(id string) error {
	if strings.TrimSpace(id) == "" {
		return nil
	}
	return checkID(id)
}

func checkID(id string) error {
	if !handshake.ValidID(id) {
		return fmt.Errorf("%.40q is not a node's id: that is 16 characters of A-Z and 2-7, without a line feed", id)
	}
	return nil
}

// checkClusterName accepts fewer characters than checkSession, because the names of clusters are
// also in addresses.
func checkClusterName(name string) error {
	if checkSession(name) != nil || !store.IsPlainPath("/"+name) {
		return fmt.Errorf("%.40q is not a name: that has characters of A-Z a-z 0-9 . - _, and no line feed", name)
	}
	return nil
}

func checkLink(text string) error {
	if _, ok := ctl.ParseLifetime(text); !ok && checkSession(text) != nil {
		return fmt.Errorf("%.40q is neither the name of a session nor a lifetime, as in \"for 10m\", without a line feed",
			text)
	}
	return nil
}

// checkUserLink refuses sessions: their end would not reach the table of users, which looks for
// writes of their files.
func checkUserLink(text string) error {
	if _, ok := ctl.ParseLifetime(text); !ok {
		return errors.New("a user cannot belong to a session")
	}
	return nil
}

func checkSession(name string) error {
	if name == "" || strings.Contains(name, "/") || store.CheckPath("/"+name) != nil {
		return fmt.Errorf("%.40q is not the name of a session, which has no line feed", name)
	}
	return nil
}

// checkAddress also accepts a host alone, because clients add the port.
func checkAddress(addr string) error {
	_, err := hostport.HostOf(addr)
	switch {
	case net.ParseIP(addr) != nil:
		return nil
	case err != nil:
		_, err = hostport.HostOf(addr + ":" + proto.DefaultPort)
	}
	if err != nil || addr == "" || strings.ContainsAny(addr, " \t\r\n/?&,") {
		return errors.New("not an address: write host:port, as in 10.0.0.1:8046, without a line feed")
	}
	return nil
}

func checkRevision(text string) error {
	if _, err := quantity.ParseInt(text, 64); err != nil {
		return fmt.Errorf("%.40q is not a revision, as in 16385", text)
	}
	return nil
}

func checkTrue(text string) error {
	if text != "true" {
		return fmt.Errorf("%.40q is not true: to say no, delete the file", text)
	}
	return nil
}
