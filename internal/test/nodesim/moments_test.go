package nodesim

import (
	"strings"
	"testing"
	"time"

	"github.com/bmizerany/assert"
)

// Each kind of moment comes. Otherwise a new wording in the log would leave faults without an aim.
func TestMomentsCome(t *testing.T) {
	await := func(a action) step { return a.on("").by(5 * time.Second) }
	log := passed(t, on(layout{members: 1, spares: 1}, kill.on("ab"), start.on("ab"), await(awaitFounding),
		await(awaitWrite), await(awaitGrant), expectWhole.on(""),
		addSlot.on("").inBackground(), await(awaitGroups), await(awaitSlot), awaitChange.on("")))
	assert.T(t, !strings.Contains(log, momentMissed), log)
}
