package testcluster

import (
	"io"
	"strings"
	"sync"
)

// Output keeps what a program writes, also while it runs. A nil Output is empty.
type Output struct {
	Copy io.Writer // if not nil, it receives all output, too

	mu   sync.Mutex
	text strings.Builder
}

func (o *Output) Write(b []byte) (int, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.text.Write(b)
	if o.Copy != nil {
		return o.Copy.Write(b)
	}
	return len(b), nil
}

// String returns all output so far.
func (o *Output) String() string {
	if o == nil {
		return ""
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.text.String()
}

// Tail returns the end of the output, for messages.
func (o *Output) Tail() string {
	const most = 6000 // bytes
	s := strings.TrimSpace(o.String())
	if len(s) > most {
		s = "..." + s[len(s)-most:]
	}
	return s
}
