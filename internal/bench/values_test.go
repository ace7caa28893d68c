package main

import (
	"bytes"
	"compress/gzip"
	"context"
	"sync"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/test/kit/require"
)

// mapClient keeps the files in memory.
type mapClient struct {
	libraryClient
	files sync.Map
}

func (c *mapClient) set(_ context.Context, path string, value []byte) error {
	c.files.Store(path, bytes.Clone(value))
	return nil
}

func (c *mapClient) get(_ context.Context, path string) ([]byte, error) {
	value, _ := c.files.Load(path)
	return value.([]byte), nil
}

func TestWritersNoticeAnOlderValue(t *testing.T) {
	c := new(mapClient)
	w := &writers{conns: []libraryClient{c}, size: 100, last: make([]int, 2*valueWriters)}
	assert.Equal(t, nil, w.write(t.Context(), func(next int) bool { return next < 100 }))
	assert.Equal(t, nil, w.check(t.Context()))
	c.files.Store(filePath(7), randomize(make([]byte, w.size), 7))
	require.ErrorIs(t, w.check(t.Context()), errWrong)
}

func TestValuesAreIncompressible(t *testing.T) {
	var packed bytes.Buffer
	packer := gzip.NewWriter(&packed)
	for seed := range 10 {
		packer.Write(randomize(make([]byte, fillSize), seed))
	}
	assert.Equal(t, nil, packer.Close())
	assert.T(t, packed.Len() >= 10*fillSize, packed.Len())
}

func TestValuesTableCountsAllProcesses(t *testing.T) {
	figures, row := &table{columns: []string{secureTitle, doozerColumn, etcdColumn}}, afterFill+restedSuffix
	resident := func(_ int, u usage) float64 { return float64(u.resident) }
	usageByRole{{resident: 100}, {resident: 20}, {resident: 3}}.record(figures.column(1), row, resident)
	usageByRole{{resident: 99}}.record(figures.column(2), row, resident)
	require.Contains(t, figures.String(), row+": gateways | 3 | - |")
	require.Contains(t, figures.String(), row+" | 123 | 99 |")
}
