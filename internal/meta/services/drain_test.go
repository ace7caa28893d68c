package services

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/meta/origin"
	"github.com/ha/doozer/proto"
)

// markFile returns a mark as a node stores it.
func markFile(by, value, note string) LinkedFile {
	from := origin.Origin{Time: time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC), Author: by}
	f := LinkedFile{Value: []byte(value), Rev: 1, Fields: from.AppendFields(nil)}
	if note != "" {
		f.Fields = origin.AppendNote(f.Fields, []byte(note))
	}
	return f
}

// write applies a change to the mark of r as the user by.
func (r *Record) write(t *testing.T, by string, c DrainChange) {
	t.Helper()
	mark, err := c.Mark()
	assert.Equal(t, nil, err)
	if r.DrainMark, r.MarkAge = (LinkedFile{}), 0; mark != nil {
		r.DrainMark = markFile(by, string(mark.Value), string(mark.Note))
		if mark.TTL > 0 {
			r.DrainMark.Link = string(ctl.FormatLifetime(mark.TTL))
		}
	}
}

// summary returns the host, reason and author of each drain, and its earlier requests.
func (all Drains) summary() string {
	var texts []string
	for _, d := range all {
		text := fmt.Sprintf("%s/%s:%s@%s", d.Host, d.Alias, d.Reason, d.By)
		for _, earlier := range d.Earlier {
			text += fmt.Sprintf("<%s@%s", earlier.Reason, earlier.By)
		}
		texts = append(texts, text)
	}
	return strings.Join(texts, " ")
}

func TestMarksOfEarlierReleases(t *testing.T) {
	for note, want := range map[string][3]string{ // the drain, and what is left after each kind of undrain
		"":                   {"/:why@bob", "", ""},
		"drained-by-name":    {"/:why@bob", "/:why@bob", ""},
		"health-check:h:1":   {"/:why@bob", "/:why@bob", ""},
		"drained-host:h1":    {"h1/:why@bob", "", "h1/:why@bob"},
		"drained-host:h2 h1": {"h2/h1:why@bob", "", "h2/h1:why@bob"},
		"drained-host:h2":    {"h2/:why@bob", "h2/:why@bob", "h2/:why@bob"},
	} {
		all := (&Record{DrainMark: markFile("bob", "why", note)}).Drains()
		assert.Equal(t, want, [3]string{all.summary(), all.End("h1").Kept.summary(), all.End("").Kept.summary()}, note)
	}
}

// The value has the reasons, and the note begins with a host only if its drain is the only one.
func TestMarksAsEarlierReleasesSeeThem(t *testing.T) {
	r := new(Record)
	expect := func(value, note string) {
		t.Helper()
		first, _, _ := strings.Cut(string(origin.Note(r.DrainMark.Fields)), "{")
		assert.Equal(t, []string{value, note}, []string{string(r.DrainMark.Value), first})
	}
	r.write(t, "job", r.Drains().Add(NewDrain("h1", "10.0.0.1", "kernel", 0)))
	expect("kernel", "drained-host:h1 10.0.0.1")
	r.write(t, "bob", r.Drains().Add(NewDrain("", "", "cache", 0)))
	expect("cache; kernel", "drained-by-name\n")
	r.write(t, "ann", r.Drains().End(""))
	expect("kernel", "drained-host:h1 10.0.0.1\n")
	assert.Equal(t, "h1/10.0.0.1:kernel@job", r.Drains().summary())

	// Its repeated "drain -host" keeps the note.
	r.DrainMark = markFile("old", "memory", string(origin.Note(r.DrainMark.Fields)))
	assert.Equal(t, "h1/10.0.0.1:memory@old", r.Drains().summary())
}

func TestDrainsKeepTheirAuthorsAndTexts(t *testing.T) {
	r := new(Record)
	odd := strings.Repeat("; earlier: \"\n", 60)
	r.write(t, "bob", r.Drains().Add(NewDrain("h1", "", odd, 0)))
	r.write(t, "ann", r.Drains().Add(NewDrain("", "", "", 0)))
	for night := range 5 {
		for range 2 {
			r.write(t, "job", r.Drains().Add(NewDrain("h1", "", fmt.Sprint("kernel", night), 0)))
		}
	}
	assert.Equal(t, "/:@ann h1/:kernel4@job<"+odd+"@bob<kernel3@job", r.Drains().summary())
	r.write(t, "job", r.Drains().End("h1"))
	assert.Equal(t, []string{"/:@ann", "ann"}, []string{r.Drains().summary(), r.Status().DrainMark.By})
}

func TestFullNoteDropsOnlyEarlierRequests(t *testing.T) {
	r, author := new(Record), strings.Repeat("a", 100)
	for i := range 12 {
		r.write(t, author, r.Drains().Add(NewDrain([]string{"", "h1", "h2"}[i%3], "", fmt.Sprint(i), time.Hour)))
		assert.T(t, len(origin.Note(r.DrainMark.Fields)) <= maxNote)
	}
	all := r.Drains()
	assert.Equal(t, []string{"9", "10", "11"}, []string{all[0].Reason, all[1].Reason, all[2].Reason})

	var err error
	for i := 0; err == nil; i++ {
		change := r.Drains().Add(NewDrain(fmt.Sprint("host", i), "", "", 0))
		if _, err = change.Mark(); err == nil {
			r.write(t, author, change)
		}
	}
	assert.Equal(t, errTooManyDrains, err)
}

func TestAnyNoteGivesADrain(t *testing.T) {
	for _, list := range []string{
		"", "{", "null", `{"drains":[]}`, `{"drains":[{"reason":[9,3]}]}`, `{"drains":[{"reason":[1,99]}]}`,
		`{"drains":[{"reason":[-1,0]}]}`, `{"drains":[{"ttl":1}]}`,
	} {
		r := Record{DrainMark: markFile("bob", "", "x\n"+list), MarkAge: time.Hour}
		assert.Equal(t, 1, len(r.Status().DrainMark.Drains), list)
	}
}

func TestDrainNamesFewEnoughPaths(t *testing.T) {
	q := proto.DrainRequest{Paths: slices.Repeat([]string{"/services/web/a"}, maxDrainPaths)}
	_, err := NewDrainRun(q)
	assert.Equal(t, nil, err)
	q.Paths = append(q.Paths, "/services/web/b")
	_, err = NewDrainRun(q)
	assert.NotEqual(t, nil, err)
}
