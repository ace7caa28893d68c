package child

import (
	"bytes"
	"context"
	"io"
	"net"
)

// StandIn does the work of doozer-backup in goroutines of the node's process, for a simulation.
type StandIn interface {
	// Write takes the place of the child that writes the journal. It returns when that child would exit.
	Write(node Parent) error
	// Answer takes the place of the child that answers a question, as the function Answer does.
	Answer(ctx context.Context, in io.Reader, out io.Writer) error
}

// Parent is the node's end of the link to a StandIn.
type Parent struct {
	Life  context.Context     // ends when the node stops its child
	Hear  func(State, string) // receives the states that a real child sends with Link.Tell
	Offer func(net.Conn)      // receives the connections that a real child opens with Link.Dial
}

// startStandIn is like start, but runs the program's StandIn in a goroutine. question is the StandIn's
// line of input.
func (r *PastReader) startStandIn(ctx context.Context, question []byte) *process {
	life, end := context.WithCancel(ctx)
	in, asking := io.Pipe()
	out, theirs := io.Pipe()
	context.AfterFunc(life, func() {
		asking.Close()
		out.Close()
	})

	p := &process{program: r.program, ctx: ctx, out: r.countedOutput(out), end: end, gone: make(chan struct{})}
	go func() {
		if p.err = r.program.StandIn.Answer(life, io.MultiReader(bytes.NewReader(question), in), theirs); p.err != nil {
			p.errs.WriteString(p.err.Error())
		}
		theirs.Close()
		close(p.gone)
		<-r.running
	}()
	return p
}
