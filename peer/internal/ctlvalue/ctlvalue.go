// Package ctlvalue checks the values that clients write to files below /ctl. Nodes and clients act
// on these files, so a wrong value would have no effect, or another one than was meant.
package ctlvalue

import (
	"errors"
	"fmt"
	"net"
	"strings"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/rights"
	"github.com/ha/doozer/internal/text/hostport"
	"github.com/ha/doozer/internal/text/quantity"
	"github.com/ha/doozer/peer/internal/handshake"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/store"
)

// maxValue is how many bytes of a value Check examines. All valid values of checked files are shorter.
const maxValue = 2 * store.MaxPath

// Check returns an error if the cluster could not use the value of a file, or would misread it, or if
// the file is in the way of another one.
// Files that neither nodes nor clients act on may have any value.
func Check(path string, value []byte) error {
	if !ctl.Contains(path) || store.IsSession(path) { // fast path for the most frequent writes
		return nil
	}
	if err := checkValue(path, value); err != nil {
		return err
	}
	switch wrong := ctl.CheckPlace(path); {
	case wrong == nil:
		return nil
	case wrong.IsDir:
		return fmt.Errorf("%w: %w", store.ErrIsDir, wrong)
	default:
		return fmt.Errorf("%w: %w", store.ErrNotDir, wrong)
	}
}

func checkValue(path string, value []byte) error {
	top, below := ctl.CutTop(path)
	text := string(value[:min(len(value), maxValue)])
	word := strings.TrimSpace(text)
	switch top {
	case ctl.Recovery:
		if path == ctl.Durable && word != ctl.DurableOn && word != ctl.DurableOff && word != ctl.DurableOffNow {
			return fmt.Errorf("%.40q is neither true nor false", text)
		}
	case ctl.Lease:
		if word == "" {
			return fmt.Errorf("the value is empty: to restore the default of %v, delete the file", proto.DefaultLease)
		}
		_, err := proto.ParseLease([]byte(text))
		return err
	case ctl.Quotas:
		return checkQuota(below, text)
	case ctl.Slots:
		if word != "" { // a blank line is an empty slot
			return checkID(text)
		}
	case ctl.Founders:
		return checkID(text)
	case ctl.Name:
		// Cluster names allow fewer characters than session names, since they also appear in addresses.
		if !isSession(text) || !store.IsPlainPath("/"+text) {
			return fmt.Errorf("%.40q is not a name for a cluster: use only A-Z a-z 0-9 . - _, and no line feed", text)
		}
	case ctl.Links:
		if below != "" {
			return checkLink("/"+below, text)
		}
	case ctl.Services:
		return checkAddress(word)
	case ctl.Users:
		_, err := rights.Parse(below, []byte(text))
		return err
	case ctl.Nodes:
		return checkNodeEntry(below[strings.LastIndex(below, "/")+1:], text)
	}
	return nil
}

// checkNodeEntry checks an entry of a node's directory.
func checkNodeEntry(entry, text string) error {
	switch entry {
	case ctl.Addr:
		return checkAddress(text)
	case ctl.Applied:
		if _, err := quantity.ParseInt(text, 64); err != nil {
			return fmt.Errorf("%.40q is not a revision: use a number such as 16385", text)
		}
	case ctl.Writable, ctl.Leaving:
		if text != "true" {
			return fmt.Errorf("%.40q is not allowed: write true, or delete the file to mean false", text)
		}
	}
	return nil
}

func checkQuota(dir, text string) error {
	if dir == "" {
		return fmt.Errorf("%s is a directory: write the quota of the whole tree to %[1]s/. and that of /a to %[1]s/a",
			ctl.Quotas)
	}
	if strings.TrimSpace(text) == "" {
		return errors.New("the value is empty: to remove the quota, delete the file")
	}
	_, err := quantity.ParseSize(text)
	return err
}

func checkID(id string) error {
	if !handshake.ValidID(id) {
		return fmt.Errorf("%.40q is not a node's id: use 16 characters of A-Z and 2-7, without a line feed", id)
	}
	return nil
}

// checkLink checks a value below ctl.Links, which ties file to a session or gives it a TTL. The file of
// a user account (below ctl.Users) cannot belong to a session: the table of users looks only for writes
// of those files, and would miss the end of the session.
func checkLink(file, text string) error {
	switch lifetime, isLifetime := ctl.ParseLifetime(text); {
	case ctl.NeverEnds(file):
		return NeverEndsError(file)
	case isLifetime && store.IsSession(file):
	case isLifetime:
		return ctl.CheckLifetime(lifetime)
	case strings.HasPrefix(file, ctl.Users+"/"):
		return errors.New("a user cannot belong to a session")
	case !isSession(text):
		return fmt.Errorf("%.40q is neither the name of a session nor a TTL such as \"for 10m\" (without a line feed)",
			text)
	}
	return nil
}

// NeverEndsError refuses a TTL or a session for a file that the cluster would not delete at its end.
func NeverEndsError(file string) error {
	return fmt.Errorf("the cluster never deletes %s, so it cannot have a TTL or belong to a session", file)
}

// isSession reports whether a session can have this name.
func isSession(name string) bool {
	return name != "" && !strings.Contains(name, "/") && store.CheckPath("/"+name) == nil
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
