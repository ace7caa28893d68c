package setup

import (
	"cmp"
	"crypto/rand"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/rights/access"
	"github.com/ha/doozer/internal/text/secretenv"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/proto/secure"
)

// Step is a step of a rotation. Machines that are one step apart work together:
//
//	step    secrets      trusted CAs  signing CA
//	begin   new and old  old and new  old
//	switch  new and old  old and new  new
//	finish  new          new          new
//
// A file's step follows from its content. Without a CA's key in it, Begin includes Switch.
type Step string

// The steps. A cluster that has never rotated is at Finish.
const (
	Begin  Step = "begin"
	Switch Step = "switch"
	Finish Step = "finish"
)

// rotation returns the rotation state that a node reports when it runs with this cluster file.
func (c *Cluster) rotation() proto.Rotation {
	secrets, _ := access.FromEnv(c.Secret) // Parse has checked the secrets
	r := secure.RotationOf(c.cas, c.signingKey())
	r.OldSecrets = secrets.HasOld()
	return r
}

// NextStep returns the rotation step that the cluster file has to take next.
func (c *Cluster) NextStep() Step {
	switch r := c.rotation(); {
	case r.NextCA:
		return Switch
	case r != proto.Rotation{}:
		return Finish
	}
	return Begin
}

// HasTaken reports whether the cluster file has already taken the rotation step s. It returns an error
// if s would skip a step, or if s is Begin while a partial rotation is unfinished.
func (c *Cluster) HasTaken(s Step) (bool, error) {
	next := c.NextStep()
	if next == Begin && s == Switch || next == Switch && s == Finish {
		return false, fmt.Errorf("the next step of this file is %s, and not %s", next, s)
	}
	if s == Begin && next != Begin && !c.rotatesAll() {
		return false, fmt.Errorf("the file is in a rotation that replaces only a part of its secrets and CA: "+
			"complete that one, starting with the step %s, and then begin again", next)
	}
	return s != next, nil
}

// rotatesAll reports whether the file's rotation covers all secrets and the CA, as after the step Begin.
// A rotation that was set up by hand may cover only some of them.
func (c *Cluster) rotatesAll() bool {
	for _, name := range []string{secretenv.RWVariable, secretenv.ROVariable} {
		if c.secrets[name] != "" && c.secrets[name+"_OLD"] == "" {
			return false
		}
	}
	return c.tls != tlsIssued || len(c.cas) > 1
}

// finishedPrefix begins the comment that the step Finish adds to a cluster file. Only that comment
// distinguishes a rotated file from a new file.
const finishedPrefix = "# The latest rotation took the step finish at "

var finishedLine = regexp.MustCompile(finishedPrefix + `([0-9TZ:-]+)\s*`)

// FinishedAt returns when the file last took the step Finish, or "" if it does not say.
func (c *Cluster) FinishedAt() string {
	if found := finishedLine.FindStringSubmatch(c.text); found != nil {
		return found[1]
	}
	return ""
}

// pemBlock matches a certificate or a key, with its line end.
var pemBlock = regexp.MustCompile(`(?s)-----BEGIN [A-Z0-9 ]+-----.*?-----END [A-Z0-9 ]+-----[ \t\r]*\n?`)

// Rotate returns the text of the file after its next step. Settings and comments stay.
func (c *Cluster) Rotate() (string, error) {
	set, next := values{}, c.authorities
	text := strings.TrimSpace(finishedLine.ReplaceAllString(pemBlock.ReplaceAllString(c.text, ""), ""))
	switch c.NextStep() {
	case Begin:
		for _, name := range []string{secretenv.RWVariable, secretenv.ROVariable} {
			if c.secrets[name] != "" {
				set[name], set[name+"_OLD"] = rand.Text(), c.secrets[name]
			}
		}
		if c.tls == tlsIssued {
			cert, key, err := secure.NewAuthority(c.Name)
			if err != nil {
				return "", err
			}
			next = authorities{cas: append(slices.Clone(c.cas), cert), keys: []string{key, c.signingKey()}}
		} else if len(set) == 0 {
			return "", errors.New("the file has neither secrets nor the key of a CA")
		}
	case Switch:
		if next.keys = []string{c.nextKey()}; c.nextKey() == "" {
			return "", errors.New("the file lacks the key of its last CA: put it before the other key")
		}
	case Finish:
		text += "\n" + finishedPrefix + time.Now().UTC().Format(time.RFC3339)
		set[secretenv.OldRWVariable], set[secretenv.OldROVariable] = "", ""
		if now := c.secrets[secretenv.MetricsVariable]; now != "" {
			nodes := access.Config{RW: c.secrets[secretenv.RWVariable], OldRW: c.secrets[secretenv.OldRWVariable], Metrics: now}
			set[secretenv.MetricsVariable] = cmp.Or(nodes.NextMetrics(), rand.Text())
		}
		if c.tls == tlsIssued {
			next = authorities{cas: c.cas[c.signer():], keys: []string{c.signingKey()}}
		}
	}

	// Keep the line "tls" after the secrets, so that a file which is truncated within a secret is
	// invalid.
	text = withValues(text, asSetting, values{tlsLine: ""})
	text = withValues(withValues(text, asSecret, set), asSetting, values{tlsLine: string(c.tls)})
	return text + "\n" + next.blocks(), nil
}

// CheckNode returns an error unless the node with status st runs with this cluster file's secrets and
// CAs. The caller must have fetched st with the file's read-write secret.
func (c *Cluster) CheckNode(st *proto.Status) error {
	switch has, want := st.Rotations[st.Addr], c.rotation(); {
	case has.OldSecrets != want.OldSecrets:
		return ErrOtherSecrets
	case has != want:
		return errOtherCAs
	}
	return nil
}

// ErrOtherSecrets says that a node or a backup runs with secrets other than the cluster file's. Its
// text, like that of errOtherCAs, is meant to follow the node's or backup's name.
var ErrOtherSecrets = errors.New("runs with other secrets than the file: join its machine, and restart it")

var errOtherCAs = errors.New("does not use the CAs as the cluster file specifies: join its machine")

// CheckBackup returns an error unless a backup runs with this cluster file's credentials. report is zero
// if the backup has reported no rotation state.
func (c *Cluster) CheckBackup(report ctl.BackupRotation) error {
	want, r := ctl.NewBackupRotation(c.secrets[secretenv.RWVariable], c.cas), c.rotation()
	switch {
	case r != proto.Rotation{} && report == ctl.BackupRotation{}:
		return errors.New("has not taken the cluster file's rotation step: join its machine, and restart it")
	case r.OldSecrets && report.Secret != want.Secret && report.Secret != ctl.UserSecret:
		return ErrOtherSecrets
	case c.tls == tlsIssued && report.CAs != "" && report.CAs != want.CAs:
		return errOtherCAs
	}
	return nil
}
