package services

import (
	"bytes"
	"cmp"
	"encoding/json"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/meta/origin"
	"github.com/ha/doozer/store"
)

// This file has the steps that write and move a registration's file. The file and its note are as libraries of
// release 1.11.0 write and read them. Only the note of the file's link tells that a node maintains the file.

// factsMark is the prefix of the note that has the linkFacts.
const factsMark = "registered:"

// linkFacts are what a node has to know about a registration to move its file without a request.
type linkFacts struct {
	IsChecked bool `json:"checked,omitempty"` // the instance has a health check
	IsLong    bool `json:"long,omitempty"`    // the value does not fit into the note of an unlisted file
	// Since is that of the request which has last written the file.
	Since int64 `json:"since,omitempty"`
	// Claimed is the revision of that write if a drain or an undrain has moved the file afterwards, or else 0.
	Claimed int64 `json:"claimed,omitempty"`
	// Warning says why the health check warns, or is "". It is the note's second line, because its JSON could
	// be too long.
	Warning string `json:"-"`
}

// facts returns the note of the file's link. It returns false if a client has written the link itself.
func (f *LinkedFile) facts() (facts linkFacts, ok bool) {
	text, ok := bytes.CutPrefix(origin.Note(f.LinkFields), []byte(factsMark))
	text, warning, _ := bytes.Cut(text, []byte("\n"))
	if !ok || json.Unmarshal(text, &facts) != nil {
		return linkFacts{}, false
	}
	facts.Warning = string(warning)
	return facts, true
}

// note is the inverse of LinkedFile.facts.
func (facts linkFacts) note() []byte {
	text, _ := json.Marshal(facts) // this type cannot fail
	if facts.Warning != "" {
		text = append(text, "\n"+facts.Warning...)
	}
	return append([]byte(factsMark), text...)
}

// claimRev returns the revision at which the file's owner has last claimed the path.
func (f *LinkedFile) claimRev() int64 {
	facts, _ := f.facts()
	return cmp.Or(facts.Claimed, f.LinkRev)
}

// valueOf returns the registered value in the file of a session. It returns false if the session has no file
// at the path, or if the file is unlisted and does not record the whole value.
func (r *Record) valueOf(session string) (value []byte, isKnown bool) {
	switch {
	case session == "":
	case r.Listed.Session() == session:
		return r.Listed.Value, true
	case r.Unlisted.Session() == session:
		facts, hasFacts := r.Unlisted.facts()
		value, _ = ParseCheckNote(origin.Note(r.Unlisted.Fields))
		return value, hasFacts && !facts.IsLong
	}
	return nil, false
}

// wantedFile describes the one file that a registration should have.
type wantedFile struct {
	session   string
	value     []byte // the registered value
	failure   string // why the health check fails, or ""
	isDrained bool
	facts     linkFacts
}

func (w *wantedFile) isListed() bool { return !w.isDrained && w.failure == "" }

// pathFor returns where the file of the instance at path belongs.
func (w *wantedFile) pathFor(path string) string {
	if w.isListed() {
		return path
	}
	return ctl.Unhealthy + path
}

// content returns the value and the note of the file.
func (w *wantedFile) content() (value, note []byte) {
	switch {
	case w.isDrained:
		return DrainedText(w.failure), CheckNote(w.value)
	case w.failure != "":
		return []byte(w.failure), CheckNote(w.value)
	case w.facts.Warning != "":
		return w.value, []byte(warningNote)
	case w.facts.IsChecked:
		return w.value, CheckNote(nil)
	}
	return w.value, nil
}

// stepsToRepair returns the steps that leave an instance with only the wanted file, or nil if it has that. If
// keep is true, the program may write its listed file itself, and so drop the note.
func (t *Tree) stepsToRepair(r *Record, w *wantedFile, keep bool) (steps []store.Step) {
	file, other := &r.Listed, &r.Unlisted
	if !w.isListed() {
		file, other = other, file
	}
	path := w.pathFor(r.Path)
	value, note := w.content()
	facts, hasFacts := file.facts()
	sameFacts := facts.IsChecked == w.facts.IsChecked && (w.isListed() || facts.IsLong == w.facts.IsLong)
	mayLackNote := keep && w.isListed() && (sameFacts || !hasFacts) && w.facts.Warning == "" && !HasWarning(file.Fields)
	sameNote := bytes.Equal(origin.Note(file.Fields), note) || mayLackNote

	if file.Session() != w.session || !bytes.Equal(file.Value, value) || !sameNote {
		steps = append(steps, setStep(path, value, note))
	}
	if steps != nil || !hasFacts || !sameFacts || facts.Warning != w.facts.Warning {
		steps = append(steps, setStep(ctl.Links+path, []byte(w.session), w.facts.note()))
	}
	if other.Exists() {
		steps = append(steps, store.Step{Kind: store.Del, Path: other.Path, Rev: store.Clobber})
	}
	return steps
}

// checksOf returns the steps that fail if the files of an instance have changed since r was read, or if a
// session has ended. session may be "". Not every path can have a mark or an unlisted file: it can be too long,
// or a directory there. The check of the mark also identifies a registration: see Registers.
func (t *Tree) checksOf(r *Record, session string) (steps []store.Step) {
	if session != "" {
		steps = append(steps, store.Step{Kind: store.Check, Path: ctl.Sessions + "/" + session, Rev: store.Clobber})
	}
	for _, dir := range RecordDirs() {
		if t.canBeFile(dir + r.Path) {
			steps = append(steps, store.Step{Kind: store.Check, Path: dir + r.Path, Rev: r.fileIn(dir).Rev})
		}
	}
	for _, f := range []*LinkedFile{&r.Listed, &r.Unlisted} {
		if f.Link != "" {
			steps = append(steps, store.Step{Kind: store.Check, Path: ctl.Links + f.Path, Rev: f.LinkRev})
		}
	}
	return steps
}

// canBeFile reports whether a path is valid, and no directory.
func (t *Tree) canBeFile(path string) bool {
	_, rev := t.View.Get(path)
	return rev != store.Dir && store.CheckPath(path) == nil
}

// stepsOfMark returns the steps that write the mark of an instance, or delete it if mark is nil.
func stepsOfMark(r *Record, mark *Mark) []store.Step {
	path := ctl.Drained + r.Path
	if mark == nil {
		return []store.Step{{Kind: store.Del, Path: path, Rev: store.Clobber}}
	}
	steps := []store.Step{setStep(path, mark.Value, mark.Note)}
	switch {
	case mark.TTL > 0:
		return append(steps, setStep(ctl.Links+path, ctl.FormatLifetime(mark.TTL), nil))
	case r.DrainMark.Link != "":
		return append(steps, store.Step{Kind: store.Del, Path: ctl.Links + path, Rev: store.Clobber})
	}
	return steps
}

// setStep returns the step that sets a file, with a note unless that is empty.
func setStep(path string, value, note []byte) store.Step {
	step := store.Step{Kind: store.Set, Path: path, Value: value, Rev: store.Clobber}
	if len(note) > 0 {
		step.Fields = origin.AppendNote(nil, note)
	}
	return step
}
