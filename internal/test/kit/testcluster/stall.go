package testcluster

import "time"

// stallTime is how much time this program has to lose for a stall. It is half of the shortest limit
// that callers of RepeatIfStalled depend on.
const stallTime = 500 * time.Millisecond

// RepeatIfStalled is for a check of a program with a fixed time limit of a second or more, which a
// stall of the machine can use up. It returns the result of one call of check. It discards a
// failure only if it has measured a stall during that call, and only for a minute.
func RepeatIfStalled(check func() error) error {
	for end := time.Now().Add(time.Minute); ; {
		var err error
		lost := timeLostIn(func() { err = check() })
		if err == nil || lost < stallTime || time.Now().After(end) {
			return err
		}
	}
}

// timeLostIn calls f, and returns for how long this program could not run meanwhile. A ticker drops
// the ticks of that time.
func timeLostIn(f func()) time.Duration {
	const period = 50 * time.Millisecond
	begun, ticker := time.Now(), time.NewTicker(period)
	defer ticker.Stop()
	ended, ran := make(chan struct{}), make(chan time.Duration, 1)
	go func() {
		for sum := time.Duration(0); ; sum += period {
			select {
			case <-ticker.C:
			case <-ended:
				ran <- sum
				return
			}
		}
	}()

	func() {
		defer close(ended) // also if f ends its test
		f()
	}()
	return time.Since(begun) - <-ran
}
