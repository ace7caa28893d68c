package visible

// Sample calls look with a view whose searches and listings end after a number of steps in total, and are not
// throttled. It reports whether they were complete. So a caller can find out in constant time whether a read is
// small.
func (v View) Sample(steps int, look func(View)) (isComplete bool) {
	look(View{all: v.all.EndingIf(func() bool { steps--; return steps < 0 }), who: v.who})
	return steps >= 0
}
