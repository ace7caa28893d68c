package detector

import (
	"bytes"
	"encoding/binary"
	"slices"
)

// Report is what a heartbeat says about its sender's view.
type Report struct {
	Applied       int64    // the last seqn that the sender has applied
	Hears         []string // the other members that the sender hears
	Paces         Paces    // of those members
	OutsideWindow bool     // the sender knows of use beyond its window, because it was paused
	Troubles
}

// Troubles is the part of a Report that is usually empty. Releases up to 1.3.0 neither send nor
// read it.
type Troubles struct {
	Deaf       []byte   // the indexes in Hears of the members that do not hear the sender
	LateSyncs  int64    // the late time of the sender's journal since its start
	Complaints []string // the members that the sender finds repeatedly late
}

// separator is neither an index nor a byte of UTF-8.
const separator = 0xff

// Encode returns Deaf. If there is more, a separator and LateSyncs as a varint follow, and then a
// separator and an id for each complaint.
func (t Troubles) Encode() []byte {
	if t.LateSyncs == 0 && len(t.Complaints) == 0 {
		return t.Deaf
	}
	b := binary.AppendVarint(append(slices.Clip(t.Deaf), separator), t.LateSyncs)
	for _, id := range t.Complaints {
		b = append(append(b, separator), id...)
	}
	return b
}

// DecodeTroubles reverses Encode. It ignores a malformed rest.
func DecodeTroubles(b []byte) Troubles {
	deaf, rest, _ := bytes.Cut(b, []byte{separator})
	late, n := binary.Varint(rest)
	if n <= 0 {
		return Troubles{Deaf: deaf}
	}

	var ids []string
	for id := range bytes.SplitSeq(rest[n:], []byte{separator}) {
		if len(id) > 0 && len(ids) < MaxMembers {
			ids = append(ids, string(id))
		}
	}
	return Troubles{deaf, late, ids}
}

// SetReport takes the report in a heartbeat of p.
func (p *Peer) SetReport(r Report) {
	p.lag.applied, p.lag.isCurrent = r.Applied, p.isMember() && p.d.self.isMember()
	if r.LateSyncs > p.lateSyncs {
		p.late.periods[0] += r.LateSyncs - p.lateSyncs
		p.lateSyncs = r.LateSyncs
	}

	old := &p.report
	sameLinks := slices.Equal(old.Hears, r.Hears) && slices.Equal(old.Deaf, r.Deaf)
	sameSpeeds := old.Paces == r.Paces && slices.Equal(old.Complaints, r.Complaints)
	if sameLinks && sameSpeeds && old.OutsideWindow == r.OutsideWindow {
		return
	}
	r.Hears, r.Deaf = slices.Clone(r.Hears), slices.Clone(r.Deaf)
	p.report = r
	p.d.updateLiveness()
}

// OwnReport returns the report for this node's heartbeats. The caller knows Applied and
// OutsideWindow.
func (d *Detector) OwnReport() Report { return d.own }

// composeReport reports what this node knows about the members. It calls a sick one slow, which
// nodes of earlier releases understand.
func (d *Detector) composeReport() {
	d.own = Report{Hears: d.heardIDs, Troubles: Troubles{LateSyncs: d.lateSyncs, Complaints: d.listComplaints()}}
	for i, p := range d.heard {
		d.own.Paces = d.own.Paces.with(i, d.self.PaceOf(p))
		if p.isDeaf() {
			d.own.Deaf = append(d.own.Deaf, byte(i))
		}
	}
}
