package store

import (
	"errors"
	"fmt"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/ctl"
)

// weigh counts the size of dir again.
func (s *refStore) weigh(dir string, at int64) (sum int64) {
	for _, name := range s.list(dir, at) {
		path := dirPrefix(dir) + name
		value, _ := s.get(path, at)
		sum += int64(150 + len(path) + len(value))
		if !s.isFile(path, at) {
			sum += s.weigh(path, at)
		}
	}
	return sum
}

// compareBytes compares the store's size, and that of each directory with a quota, with a recount.
func (p *modelTest) compareBytes() {
	at := p.s.View().Applied()
	assert.Equal(p.t, p.ref.weigh("/", at), p.s.Sizes().Bytes)
	files := p.ref.walk("/", toRegexp("/ctl/quota/**"), at)
	p.quotas += len(files)
	for i, q := range counted(p.s, len(files)) {
		assert.Equal(p.t, files[i], q.File)
		assert.Equal(p.t, strings.TrimSuffix(q.File, "/."), ctl.Quotas+q.Dir)
		want := p.ref.weigh(q.Dir, at)
		for _, about := range []string{"link", "unhealthy", "drained", "deleted", "link/ctl/unhealthy", "link/ctl/drained"} {
			if dir := "/ctl/" + about + q.Dir; !strings.HasPrefix(q.Dir+"/", "/ctl/") && q.Dir != "/" && !p.ref.isFile(dir, at) {
				want += p.ref.weigh(dir, at)
			}
		}
		assert.Equal(p.t, want, q.Used, q.File)
	}
}

// counted waits until n directories with quotas have been counted, and returns the quotas.
func counted(s *Store, n int) (all []Quota) {
	for all = s.Quotas(); len(all) < n; all = s.Quotas() {
		runtime.Gosched() // it is being done
	}
	return all
}

// written returns a store in which files were set, in order.
func written(t *testing.T, cfg Config, files ...string) *Store {
	s, err := New(cfg)
	assert.Equal(t, nil, err)
	put(t, s, files...)
	return s
}

// put sets files, each given as path=value.
func put(t *testing.T, s *Store, files ...string) {
	for _, f := range files {
		path, value, _ := strings.Cut(f, "=")
		m, err := EncodeSet(path, []byte(value), Clobber)
		assert.Equal(t, nil, err)
		at := s.View().Applied() + 1
		assert.Equal(t, []error{nil}, s.Apply([]Entry{{at, m}}, at, nil))
	}
}

func unset(t *testing.T, s *Store, path string) {
	at := s.View().Applied() + 1
	assert.Equal(t, []error{nil}, s.Apply([]Entry{{at, del(path)}}, at, nil))
}

func TestQuotasNest(t *testing.T) {
	s := written(t, Config{}, "/a/b/c=1234", "/a/x=1", "/ab=", "/ctl/quota/a/.=10MB", "/ctl/quota/a/b= 1.5KiB\n",
		"/ctl/quota/.=1GB", "/ctl/quota/none=7")
	put(t, s, "/a/b/d=")
	small := int64(150 + 6 + 4 + 150 + 6)
	got := counted(s, 4)
	all := got[0].Used
	assert.Equal(t, []Quota{
		{"/ctl/quota/.", "/", 1e9, s.Sizes().Bytes},
		{"/ctl/quota/a/.", "/a", 10e6, small + 150 + 4 + 150 + 4 + 1},
		{"/ctl/quota/a/b", "/a/b", 1536, small},
		{"/ctl/quota/none", "/none", 7, 0},
	}, got)

	put(t, s, "/ctl/quota/a/b=much", "/a/b/d=123")
	got = counted(s, 4)
	assert.Equal(t, Quota{"/ctl/quota/a/b", "/a/b", NoBound, small + 3}, got[2])
	assert.Equal(t, all+4-8+3, got[0].Used)
}

// If there are too many quotas, the first ones count. Another one counts as soon as there is room.
func TestMaxQuotas(t *testing.T) {
	s := written(t, Config{})
	for i := range MaxQuotas + 1 {
		put(t, s, fmt.Sprintf("/ctl/quota/d%03d=1MB", i))
	}
	assert.Equal(t, "/d255", counted(s, MaxQuotas)[MaxQuotas-1].Dir)
	put(t, s, "/d256/x=")
	unset(t, s, "/ctl/quota/d007")
	assert.Equal(t, Quota{"/ctl/quota/d256", "/d256", 1e6, 150 + 7}, counted(s, MaxQuotas)[MaxQuotas-1])
}

// A store that was built from another's files, or replaced by them, has the same sizes.
func TestQuotasRestored(t *testing.T) {
	p := newPair(t, 5, Config{})
	for range 60 {
		p.batch()
	}

	put(t, p.s, "/ctl/quota/.=1")
	v := p.s.View()
	want := counted(p.s, len(p.s.now.Load().tree.quotas.all))
	files := func(yield func(File) bool) {
		v.Files(func(path string, value []byte, rev int64) bool {
			return yield(File{Path: path, Value: value, Rev: rev})
		})
	}

	restored, err := Restore(Config{}, v.Applied(), v.Rev(), files)
	assert.Equal(t, nil, err)
	replaced := written(t, Config{}, "/ctl/quota/a=5", "/a/x=5")
	next, err := replaced.Successor(v.Applied(), v.Rev(), files)
	assert.Equal(t, nil, err)
	assert.Equal(t, nil, replaced.Replace(next))
	for _, s := range []*Store{restored, replaced} {
		assert.Equal(t, want, counted(s, len(want)))
		assert.Equal(t, p.s.Sizes().Bytes, s.Sizes().Bytes)
		assert.Equal(t, p.s.Overhead(), s.Overhead())
	}
}

// Directories are counted one at a time, and not at all if the quota is gone when it is their turn.
func TestQuotasOftenMade(t *testing.T) {
	s := written(t, Config{}, "/a/x=")
	s.counting.Lock()
	var gone []usage
	for range 3 {
		put(t, s, "/ctl/quota/a=1MB")
		gone = append(gone, s.now.Load().tree.quotas.all...)
		unset(t, s, "/ctl/quota/a")
	}

	put(t, s, "/ctl/quota/a=2MB")
	assert.Equal(t, 0, len(s.Quotas()))
	s.counting.Unlock()
	assert.Equal(t, []Quota{{"/ctl/quota/a", "/a", 2e6, 150 + 4}}, counted(s, 1))
	assert.Equal(t, 3, len(gone))
	for _, a := range gone {
		assert.Equal(t, int64(dropped), a.existing.Load())
	}
}

func TestCharges(t *testing.T) {
	s := written(t, Config{MaxBytes: 1e6}, "/a/b/c=1234", "/a/x=1234567890", "/ctl/quota/a/.=5000",
		"/ctl/quota/a/b=1000", "/ctl/quota/z=bad")
	counted(s, 3)
	step := func(kind StepKind, path string, size int) Step {
		return Step{Kind: kind, Path: path, Value: make([]byte, size), Rev: Clobber}
	}
	for _, c := range []struct {
		steps []Step
		adds  string // by quota
	}{
		{[]Step{step(Set, "/a/b/c", 4)}, ""},
		{[]Step{step(Set, "/a/b/c", 5)}, "/:1 /a:1 /a/b:1"},
		{[]Step{step(Set, "/a/x", 11)}, "/:1 /a:1"},
		{[]Step{step(Set, "/a/x", 0)}, ""},
		{[]Step{step(Set, "/ab", 0)}, "/:153"},
		{[]Step{step(Set, "/z/y", 0)}, "/:306"}, // with its directory
		{[]Step{step(Del, "/a/x", 0)}, ""},
		{[]Step{step(Del, "/a/x", 0), step(Set, "/a/y", 10)}, ""},
		{[]Step{step(Del, "/a/x", 0), step(Set, "/a/b/y", 8)}, "/a/b:164"},
		{[]Step{step(DelRange, "/a/b", 0), step(Set, "/a/y", 160)}, ""}, // the directory /a/b goes too
		{[]Step{step(DelRange, "/a/b", 0), step(Set, "/a/y", 161)}, "/:1 /a:1"},
		{[]Step{step(Del, "/a/b/c", 0), step(Set, "/a/d/c", 4)}, ""},
		{[]Step{step(Del, "/a/b/c", 0), step(Set, "/a/b/d", 5)}, "/:1 /a:1 /a/b:1"},
		{[]Step{step(Del, "/a/x", 0), step(Set, "/a/d/e/x", 0), step(Set, "/a/d/y", 0)}, "/:460 /a:460"},
		{[]Step{step(DelRange, "/a/b", 0), step(DelRange, "/a/b", 0), step(Del, "/a/b/c", 0), step(Set, "/a/y", 161)}, "/:1 /a:1"},
		{[]Step{{Kind: DelRange, Path: "/a", From: "c", Rev: Clobber}, step(Set, "/a/b/y", 8)}, "/a/b:164"},
		{[]Step{step(Check, "/a/x", 0), step(Set, "/a/x", 12), step(Set, "/a/b/c", 5)}, "/:3 /a:3 /a/b:1"},
		{[]Step{step(Set, "/ctl/sess/s", 20), step(Set, "/ctl/quota/a/b", 20)}, ""},
	} {
		m, err := EncodeTxn(c.steps)
		assert.Equal(t, nil, err)
		var got []string
		for _, charge := range s.dataCharges(m) {
			got = append(got, fmt.Sprint(charge.Dir, ":", charge.Adds))
		}
		assert.Equal(t, c.adds, strings.Join(got, " "))
	}

	assert.Equal(t, 0, len(s.dataCharges(EncodeNop())))
	assert.Equal(t, 0, len(s.dataCharges([]byte("?"))))
	one, err := EncodeSet("/a/b/c", make([]byte, 5), Clobber)
	assert.Equal(t, nil, err)
	assert.Equal(t, 3, len(s.dataCharges(one)))
}

func TestQuotaError(t *testing.T) {
	err := error(&QuotaError{Charge{Quota{"/ctl/quota/a", "/a", 10, 8}, 3}})
	assert.T(t, errors.Is(err, ErrQuota))
	assert.Equal(t, "over quota: /a has 8 of 10 bytes (/ctl/quota/a), and this adds 3", err.Error())
	err = &QuotaError{Charge{Quota{"", "/", 10, 8}, 3}}
	assert.Equal(t, "over quota: the store has 8 of 10 bytes (-max-bytes), and this adds 3", err.Error())
	err = &QuotaError{Charge{Quota{"", "/", 10, 80}, 0}}
	assert.T(t, strings.HasSuffix(err.Error(), "(-max-bytes), which is too much even to move files: delete some first"), err)
}

func TestParseSize(t *testing.T) {
	for text, want := range map[string]int64{"10": 10, "0": 0, " 64MB\n": 64e6, "1.5 KiB": 1536, "2gb": 2e9,
		"1,5GB": 15e9, "0100": 100, "0.5": 0} {
		n, err := ParseSize([]byte(text))
		assert.Equal(t, nil, err)
		assert.Equal(t, want, n)
	}
	bad := []string{
		"", "-1", "MB", "1XB", "9EB0", "9223372036854775807", "1e30", "99999999999EB", strings.Repeat("9", 400),
	}
	assert.T(t, !slices.ContainsFunc(bad, func(text string) bool {
		_, err := ParseSize([]byte(text))
		return err == nil
	}))
}

// BenchmarkCharges measures what the check for room adds to a set: far below all limits, and with
// quotas.
func BenchmarkCharges(b *testing.B) {
	for _, quotas := range []int{0, 1, 16} {
		b.Run(fmt.Sprintf("quotas=%d", quotas), func(b *testing.B) {
			s, _, sets := filled(b, Config{MaxBytes: 1e9}, 1000)
			w := applier{s: s, batch: 1}
			for i := range quotas {
				m, err := EncodeSet(fmt.Sprintf("/ctl/quota/d%02d", i), []byte("1MB"), Clobber)
				if err != nil {
					b.Fatal(err)
				}
				w.apply(m)
			}

			counted(s, quotas)
			var list []Quota
			b.ReportAllocs()
			for i := 0; b.Loop(); i++ {
				m := sets[i%len(sets)]
				if list = s.AppendQuotasOf(list[:0], m); MostGrowth(m) > 0 && len(list) > 0 {
					s.Claims(m)
				}
			}
		})
	}
}

// dataCharges returns the charges of those Claims that add data.
func (s *Store) dataCharges(mutation []byte) (charges []Charge) {
	for _, c := range s.Claims(mutation) {
		if c.For == ForData && c.Adds > 0 {
			charges = append(charges, c.Charge)
		}
	}
	return charges
}
