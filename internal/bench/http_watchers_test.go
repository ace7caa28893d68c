package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/bmizerany/assert"
)

func asText(value []byte) string { return string(value) }

// streamOf returns the stream of a watch with some changes, and other lines between them.
func streamOf(changes ...int) *bufio.Reader {
	var text string
	for _, change := range changes {
		text += fmt.Sprintf(": up to here\n\nevent: set\ndata: {\"value\":%q,\"rev\":7}\n\n", changeValue(change))
	}
	return bufio.NewReader(strings.NewReader(text))
}

func TestDeliveryChecksChanges(t *testing.T) {
	for _, c := range []struct {
		changes []int
		want    error
	}{
		{[]int{0, 1, 2}, io.EOF},
		{[]int{0, 2}, errWrong},
		{[]int{0, 0}, errWrong},
		{[]int{0, 1, 2, 2}, errWrong},
	} {
		err := newDelivery(1, 3, asText).follow(streamOf(c.changes...))
		assert.T(t, errors.Is(err, c.want), c.changes, err)
	}
}

func TestDeliveryWaitsForLastWatcher(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for reached, want := range map[int]string{3: "[31] <nil>", 2: "[] 2 of 3 watchers received a change"} {
			d := newDelivery(3, 1, asText)
			writer := &fakeClient{answer: func(context.Context, int32, []byte) error { // after 1 ms
				for i := range reached {
					time.AfterFunc(time.Duration(i+1)*10*time.Millisecond, func() { d.follow(streamOf(0)) })
				}
				return nil
			}}
			assert.Equal(t, want, fmt.Sprint(d.send(t.Context(), writer, 0, 1)))
		}
	})
}
