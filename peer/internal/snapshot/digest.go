package snapshot

import (
	"encoding/binary"
	"hash/crc32"

	"github.com/ha/doozer/store"
)

// digestBlock is how many bytes digestOf collects for each step of the checksum.
const digestBlock = 32 << 10

// digestOf returns a checksum of all files, including all metadata that a snapshot carries. It finds
// accidents, not attacks: a journal is as trusted as its node. The result is part of the peer protocol.
// digestOf calls the function between after each block, and stops if that returns an error.
func digestOf(v store.View, between func() error) (sum uint32, err error) {
	table := crc32.MakeTable(crc32.Castagnoli) // processors compute CRC-32C at memory speed
	block := make([]byte, 0, 2*digestBlock)
	v.FilesWithFields(func(f *store.File) bool {
		for _, n := range [...]int64{
			int64(len(f.Path)), int64(len(f.Fields)), int64(len(f.Value)), f.Rev, f.Created, f.Writes,
		} {
			block = binary.LittleEndian.AppendUint64(block, uint64(n))
		}
		block = append(append(append(block, f.Path...), f.Fields...), f.Value...)
		if len(block) >= digestBlock {
			sum, block = crc32.Update(sum, table, block), block[:0]
			err = between()
		}
		return err == nil
	})
	return crc32.Update(sum, table, block), err
}
