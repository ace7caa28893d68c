package main

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/cmd/internal/cli"
)

func TestUndoOfADrainNamesUndrain(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := startVirtualCluster(t)
		c.registerAll(t, "api/a h1:1", "web/a h1:2")
		for _, step := range []struct {
			command, advice string
			status          int
		}{
			{"drain -f -host h1", "doozer undrain -host h1", cli.ExitUsage},
			{"undrain -host h1", "doozer drain /services/api/a /services/web/a", cli.ExitUsage},
			{"drain -f web/a", "doozer undrain /services/web/a", cli.ExitUsage},
			{"drain -new web/later", "doozer undrain /services/web/later", 22},
		} {
			c.expect(t, 0, step.command)
			log, _ := c.run("log", "/ctl/drained")
			rev := strings.Fields(log)[0]
			c.expect(t, step.status, "undo -f -change "+rev, step.advice)
			c.expect(t, 6, "undo "+rev, "doozer undo -change "+rev)
		}
	})
}

func TestUndoOfAnExpiryNamesTheChangeThatAddedTheTTL(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := startVirtualCluster(t)
		c.expect(t, 0, "put /db/host good")
		for _, mistakes := range [][]string{{"bad"}, {"worse", "bad"}} {
			for _, value := range mistakes {
				c.expect(t, 0, "put -ttl 3 /db/host "+value)
			}
			time.Sleep(10 * time.Second)
			_, o := c.run("undo", "-f", "/db/host")
			c.expect(t, 0, "get /db/host", "^bad$")
			line := regexp.MustCompile(`that state: doozer (undo \S+ \d+ /db/host)`).FindStringSubmatch(fmt.Sprint(o))
			assert.T(t, line != nil, o)
			c.expect(t, 0, line[1]+" -f")
			time.Sleep(10 * time.Second)
			c.expect(t, 0, "get /db/host", "^good$")
		}
	})
}
