package glob

import "unsafe"

// Size returns about how many bytes of memory the pattern takes.
func (p *Pattern) Size() int {
	size := len(p.text)
	if m := p.rest; m != nil {
		size += int(unsafe.Sizeof(*m)) + len(m.whole) + 8*(cap(m.bits)+4*m.words)
	}
	return size
}
