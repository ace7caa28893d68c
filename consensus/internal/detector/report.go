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
	Paces         Paces    // how the sender rates each member in Hears
	OutsideWindow bool     // a seqn beyond the sender's window is in use, as after a pause
	Troubles
}

// Troubles is the part of a Report that is usually empty.
type Troubles struct {
	Deaf       []byte   // the indexes in Hears of the members that do not hear the sender
	LateSyncs  int64    // the total time by which the sender's journal syncs have exceeded Config.Fill
	Complaints []string // the members that the sender finds repeatedly late
}

// separator delimits the parts of encoded Troubles. It cannot occur as an index in Deaf, or in a UTF-8
// id.
const separator = 0xff

// Encode returns the wire form of t, which begins with the bytes of Deaf. If another field is set, a
// separator and LateSyncs as a varint follow, and then a separator and an id for each complaint.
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

// DecodeTroubles reverses Encode. If the bytes after Deaf are malformed, it ignores them.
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

// SetReport records the report that came with a heartbeat from p.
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

// OwnReport returns the report for this node's heartbeats. The caller has to supply Applied and
// OutsideWindow.
func (d *Detector) OwnReport() Report { return d.own }

// composeReport builds the report for this node's heartbeats. It gives a sick member the pace Slow.
func (d *Detector) composeReport() {
	d.own = Report{Hears: d.heardIDs, Troubles: Troubles{LateSyncs: d.lateSyncs, Complaints: d.listComplaints()}}
	for i, p := range d.heard {
		d.own.Paces = d.own.Paces.with(i, d.self.PaceOf(p))
		if p.isDeaf() {
			d.own.Deaf = append(d.own.Deaf, byte(i))
		}
	}
}
