package access

import (
	"bytes"
	"crypto/hmac"
	"crypto/sha256"
	"crypto/subtle"
	"encoding/base32"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/ha/doozer/internal/text/secretenv"
	"github.com/ha/doozer/proto/verbs"
)

// Level is what a client may do. A higher level includes the lower ones.
type Level uint8

// The levels.
const (
	Nothing = Level(verbs.NoAccess) // only verbs that need no access
	Read    = Level(verbs.ReadAccess)
	Write   = Level(verbs.WriteAccess)
)

// The errors of New.
var (
	errReadOnlySecret = errors.New("DOOZER_ROSECRET is set and DOOZER_RWSECRET is not: " +
		"writes would be open to all; set both, or DOOZER_RWSECRET alone")
	errSameSecrets = errors.New("DOOZER_ROSECRET is the same as DOOZER_RWSECRET: " +
		"read-only clients could write; make them differ")
)

// Config has the secrets of a cluster. One that is empty is not set.
type Config struct {
	RW, RO string // the secret for everything, and the secret for reads alone

	// OldRW and OldRO are the previous secrets. They stay valid while nodes and clients receive the new
	// ones.
	OldRW, OldRO string

	Metrics string // the secret for metrics and health over HTTP, and for nothing else
}

// Secrets holds the digests of a cluster's secrets. It does not change, and any goroutine may use
// it.
type Secrets struct {
	granted     []grant // the accepted secrets, in ascending order of level
	keys        []Key   // keys for proofs between nodes, newest first; empty without secrets
	metrics     []byte  // SHA-256 of Config.Metrics; nil: it is not set
	nextMetrics []byte  // SHA-256 of Config.NextMetrics; nil if that is empty
	hasOld      bool    // a previous secret is still accepted, during a rotation
	openReads   bool    // see WithOpenReads
}

// grant is the access level that one secret gives.
type grant struct {
	sum   [sha256.Size]byte // SHA-256 of the secret
	level Level
	old   bool // the secret is about to be removed
}

func grantOf(secret string, level Level, old bool) grant {
	return grant{sha256.Sum256([]byte(secret)), level, old}
}

// New returns the Secrets of a cluster: rw grants everything, and ro only reads. An empty one is
// not set. The error is errReadOnlySecret or errSameSecrets.
func New(rw, ro string) (*Secrets, error) { return Config{RW: rw, RO: ro}.New() }

// New returns the Secrets of a cluster, or says which of them are wrong.
func (c Config) New() (*Secrets, error) {
	if err := c.check(); err != nil {
		return nil, err
	}
	s := &Secrets{granted: []grant{grantOf(c.RO, Read, false)}} // a secret that is not set counts as the empty one
	if c.OldRO != "" {
		s.granted = append(s.granted, grantOf(c.OldRO, Read, true))
	}

	s.granted = append(s.granted, grantOf(c.RW, Write, false))
	if c.OldRW != "" {
		s.granted = append(s.granted, grantOf(c.OldRW, Write, true))
	}

	s.hasOld = isReplaced(c.OldRW, c.RW) || isReplaced(c.OldRO, c.RO)
	if c.Metrics != "" {
		sum := sha256.Sum256([]byte(c.Metrics))
		s.metrics = sum[:]
	}
	if next := c.NextMetrics(); next != "" {
		sum := sha256.Sum256([]byte(next))
		s.nextMetrics = sum[:]
	}

	for _, rw := range []string{c.RW, c.OldRW} {
		if rw != "" {
			s.keys = append(s.keys, newKey(rw))
		}
	}
	return s, nil
}

// NextMetrics returns the secret that takes the place of Metrics when OldRW is removed, or "" if one
// of them is not set. Nodes accept it already, so that monitors can change over without a gap. It is
// derived from the new RW, so that a cluster file needs no further variable.
func (c Config) NextMetrics() string {
	if c.Metrics == "" || c.OldRW == "" {
		return ""
	}
	return base32.StdEncoding.EncodeToString(hmacOf([]byte(c.RW), []byte("doozer: the next metrics secret"))[:20])
}

// check returns an error if the secrets cannot be used together.
func (c Config) check() error {
	switch {
	case c.RW == "" && c.RO != "":
		return errReadOnlySecret
	case c.RW == "" && c.OldRW+c.OldRO != "":
		return fmt.Errorf("%s or %s is set and %s is not: set the new secret, too",
			secretenv.OldRWVariable, secretenv.OldROVariable, secretenv.RWVariable)
	case c.RW != "" && c.RW == c.RO:
		return errSameSecrets
	case c.Metrics != "" && slices.Contains([]string{c.RW, c.RO, c.OldRW, c.OldRO}, c.Metrics):
		return fmt.Errorf("%s is also a secret for files: a monitor could read them; choose another one",
			secretenv.MetricsVariable)
	case c.RW != "" && c.RW == c.OldRW:
		return sameSecrets(secretenv.OldRWVariable, secretenv.RWVariable)
	case c.RO != "" && c.RO == c.OldRO:
		return sameSecrets(secretenv.OldROVariable, secretenv.ROVariable)
	case c.OldRO != "" && (c.OldRO == c.RW || c.OldRO == c.OldRW):
		return fmt.Errorf("%s is also a secret for writes: read-only clients could write; choose new secrets",
			secretenv.OldROVariable)
	case c.RO != "" && c.RO == c.OldRW:
		return fmt.Errorf("%s is also %s: read-only clients could write; choose a new secret",
			secretenv.ROVariable, secretenv.OldRWVariable)
	}
	return nil
}

func sameSecrets(old, present string) error {
	return fmt.Errorf("%s is the same as %s: set the new secret in %s, and the secret before it in %s",
		old, present, present, old)
}

// Open returns Secrets of which none is set.
func Open() *Secrets { return &Secrets{granted: []grant{grantOf("", Write, false)}} }

// Optional returns a copy of s that also gives full access to clients and nodes without a secret. It is
// for the time during which secrets are introduced.
func (s *Secrets) Optional() *Secrets {
	optional := *s
	optional.granted = append(slices.Clone(s.granted), grantOf("", Write, false))
	return &optional
}

// WithOpenReads returns a copy of s with which users do not close reads: see UsersCloseReads.
func (s *Secrets) WithOpenReads() *Secrets {
	open := *s
	open.openReads = true
	return &open
}

// UsersCloseReads reports whether clients without a secret may read only until the first user: see
// rights.ClosesReads. That is the case if only the secret for writes is set, unless open reads were asked for.
func (s *Secrets) UsersCloseReads() bool { return !s.openReads && s.Everybody() == Read }

// Grant returns what a client may do that presents a secret. If the secret is wrong, ok is false
// and the level is Nothing. The empty secret grants what all clients may do.
func (s *Secrets) Grant(secret []byte) (level Level, ok bool) {
	sum := sha256.Sum256(secret)
	found, granted := 0, int(Nothing)
	for i := range s.granted {
		g := &s.granted[i]
		same := subtle.ConstantTimeCompare(sum[:], g.sum[:])
		granted = subtle.ConstantTimeSelect(same, int(g.level), granted)
		found |= same
	}
	return Level(granted), found == 1
}

// IsOld reports whether a secret that Identify accepts is about to be removed.
func (s *Secrets) IsOld(secret []byte) bool {
	return slices.ContainsFunc(s.granted, func(g grant) bool {
		if !g.old {
			return false
		}
		sum, ofLine := sha256.Sum256(secret), sha256.Sum256(bytes.TrimRight(secret, "\r\n"))
		return hmac.Equal(sum[:], g.sum[:]) || hmac.Equal(ofLine[:], g.sum[:])
	})
}

// HasOld reports whether a previous secret is still valid.
func (s *Secrets) HasOld() bool { return s.hasOld }

// isReplaced reports whether old is really a previous secret. It is not if old is just the present
// secret in another spelling: with quotes, or with the name of its variable in front.
func isReplaced(old, present string) bool {
	const around = "\ufeff \t\"'"
	old = strings.Trim(old, around)
	if _, value, assigns := strings.Cut(old, "SECRET"); assigns {
		old = strings.TrimLeft(value, around+"=")
	}
	return old != "" && old != strings.Trim(present, around)
}

// IsForMetrics reports whether a secret is one for metrics and health. Grant refuses it.
func (s *Secrets) IsForMetrics(secret []byte) bool {
	sum := sha256.Sum256(bytes.TrimRight(secret, "\r\n")) // a trailing newline is ignored, as in Identify
	return hmac.Equal(sum[:], s.metrics) || hmac.Equal(sum[:], s.nextMetrics)
}

// Everybody returns what clients may do without a secret, before the first user: see Anybody.
func (s *Secrets) Everybody() Level {
	level, _ := s.Grant(nil)
	return level
}

// String describes the secrets for the log.
func (s *Secrets) String() string {
	switch s.Everybody() {
	case Write:
		return "open"
	case Read:
		if s.UsersCloseReads() {
			return "reads are open until the first user"
		}
		return "reads are open"
	}
	return "by secret"
}

func hmacOf(key, message []byte) []byte {
	mac := hmac.New(sha256.New, key)
	mac.Write(message)
	return mac.Sum(nil)
}
