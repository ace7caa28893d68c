package main

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/bmizerany/assert"
)

const ms = time.Millisecond

// A write needs the nearest majority, and a watcher the way from the writer.
func TestLimits(t *testing.T) {
	for _, c := range []struct {
		on       *topology
		from, to int
		want     time.Duration
	}{
		{zones, 0, 0, 2 * ms}, {zones, 0, 1, ms},
		{continent, 0, 0, 20 * ms}, {continent, 2, 2, 70 * ms}, {continent, 1, 2, 40 * ms},
	} {
		assert.Equal(t, c.want, c.on.limit(c.from, c.to), c)
	}
}

// packetTo returns an IPv4 packet for a site, with one byte after the header.
func packetTo(site int, payload byte) []byte {
	data := make([]byte, 21)
	data[0], data[19], data[20] = 0x45, byte(site+1), payload
	return data
}

// A packet arrives after half a round trip, unless one of its ends is cut off or does not exist.
func TestPacketsArriveInTime(t *testing.T) {
	w, begun := newWAN(continent), time.Now()
	var got []byte
	at := func(d time.Duration) time.Duration {
		got = nil
		return w.deliverDue(begun.Add(d), func(to int, data []byte) { got = append(got, byte(to), data[20]) }).Sub(begun)
	}
	for _, data := range [][]byte{packetTo(2, 7), packetTo(1, 8), packetTo(3, 0), packetTo(-1, 0), {0x45}} {
		w.accept(0, data, begun)
	}
	assert.Equal(t, 10*ms, at(9*ms))
	assert.Equal(t, 0, len(got))
	assert.Equal(t, 35*ms, at(10*ms))
	assert.Equal(t, []byte{1, 8}, got)
	at(36 * ms)
	assert.Equal(t, []byte{2, 7}, got)
	assert.T(t, w.late.Max() >= 1000 && w.late.Max() < 1020, w.late.Max())

	w.cut[1].Store(true)
	w.accept(0, packetTo(1, 0), begun)
	w.accept(1, packetTo(0, 0), begun)
	at(time.Second)
	assert.Equal(t, 0, len(got))
}

// A bad line loses about its share, and delays the others by its jitter at most.
func TestBadLine(t *testing.T) {
	w, begun, arrived := newWAN(zones), time.Now(), 0
	w.badLine.Store(true)
	const sent = 100_000
	for range sent {
		w.accept(0, packetTo(1, 0), begun)
		w.deliverDue(begun.Add(ms+badLineJitter), func(int, []byte) { arrived++ })
	}
	assert.T(t, sent-arrived > 100 && sent-arrived < 320, arrived) // 200, and over 7 standard deviations
}

// memoryClient is a client of a store that has one value. It fails if it has an error.
type memoryClient struct {
	siteClient
	value []byte
	err   error
}

func (c memoryClient) get(context.Context, string) ([]byte, error) {
	time.Sleep(3 * ms)
	return c.value, c.err
}

// Streams count failures apart from times, and a read of an old value ends them.
func TestStreams(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, good := new(bench).newSpread(spreadEtcd{}, zones), memoryClient{value: numberedValue(5)}
		s.clients = []siteClient{good, good, memoryClient{err: errors.New("failed")}}
		var acknowledged atomic.Int64
		acknowledged.Store(5)
		reads := s.readers(mixedReadRow, coldFile, &acknowledged)
		assert.Equal(t, nil, s.runStreams(t.Context(), regionWarm, regionSpan, reads))
		assert.Equal(t, 3*ms, meanOfSites(s.timings[mixedReadRow]).took)
		assert.T(t, len(s.timings[mixedReadRow][2]) == 0 && s.failed[mixedReadRow] > 0, s.failed)

		acknowledged.Store(6)
		err := s.runStreams(t.Context(), regionWarm, regionSpan, reads)
		assert.T(t, errors.Is(err, errWrong), err)
	})
}

// A failure belongs to the time at which its request began.
func TestFailuresOfWarmUpCountApart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, begun := new(bench).newSpread(spreadEtcd{}, zones), time.Now()
		var early atomic.Int64
		hang := stream{rate: 50, request: func(ctx context.Context) error {
			if time.Since(begun) <= regionWarm {
				early.Add(1)
			}
			<-ctx.Done()
			return ctx.Err()
		}}
		assert.Equal(t, nil, s.runStreams(t.Context(), regionWarm, regionSpan, []stream{hang}))
		assert.Equal(t, int(early.Load()), s.failedEarly)
		assert.T(t, s.failed[""] > s.failedEarly, s.failed)
	})
}

// evenSpread returns a cluster in which everything took the same time.
func evenSpread(on *topology, system spreadSystem, took time.Duration) *spread {
	s := new(bench).newSpread(system, on)
	for _, row := range []string{
		loneWriteRow, mixedWriteRow, changingReadRow, mixedReadRow, watchElsewhereRow,
		lockRow, lastDeathRow, firstDeathRow, otherDeathRow, returnRow, badLineWriteRow, badLineReadRow,
	} {
		for site := range on.sites() {
			s.addTiming(row, site, took, ms)
		}
	}
	return s
}

// Each goal has a figure, is met by a quick cluster, and is missed by a slow one.
func TestRegionGoals(t *testing.T) {
	for _, on := range []*topology{zones, continent, world} {
		etcd := evenSpread(on, spreadEtcd{}, 100*ms)
		quick, slow := evenSpread(on, spreadDoozer{}, ms), evenSpread(on, spreadDoozer{}, time.Second)
		slow.failed[loneWriteRow], slow.failed[badLineReadRow] = 1, 1
		for verdict, s := range map[string]*spread{"goal met": quick, "goal MISSED": slow} {
			got := (&table{parts: []*table{regionTable(regionRound{s, etcd}, regionRound{s, etcd})}}).checkGoals()
			assert.Equal(t, len(regionGoals(on)), strings.Count(got, verdict), got)
		}
	}
}

// Each site has the same weight in a mean, and each request in a percentile.
func TestMeansAndPercentiles(t *testing.T) {
	bySite := [][]timing{{{took: 500 * ms}}, nil, nil}
	for i := range 199 {
		bySite[1] = append(bySite[1], timing{took: time.Duration(i+1) * ms})
	}
	assert.Equal(t, 300*ms, meanOfSites(bySite).took)
	assert.Equal(t, 198*ms, percentileOf(bySite, 99))
	assert.Equal(t, 500*ms, percentileOf(bySite, 100))
	assert.Equal(t, regionTimeout, meanOfSites(nil).took)
}

func TestBusyMachineIsNamed(t *testing.T) {
	busy := func(median, p99 time.Duration) bool {
		return strings.Contains(describeLateness(median, p99), "too busy")
	}
	assert.T(t, !busy(ms/10, 2*ms) && busy(ms, 2*ms) && busy(ms/10, 6*ms))
}
