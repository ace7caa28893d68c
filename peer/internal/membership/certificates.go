package membership

import (
	"context"
	"encoding/json"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/peer/internal/registry"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/store"
)

// Each node writes the dates of its certificates to the tree. Its links outlive a certificate, so
// the others would not notice that it has expired.

// maxCertificatesEntry is far more bytes than a chain needs. A longer entry is ignored.
const maxCertificatesEntry = 16 << 10

// reportCertificates writes this node's certificates, unless v has them.
func (k *Keeper) reportCertificates(ctx context.Context, v store.View) error {
	if k.Keys == nil {
		return nil
	}
	text, err := json.Marshal(k.Keys.Certificates(k.Me.Addr))
	if err != nil || string(text) == registry.Entry(v, k.Me.ID, ctl.Certificates) {
		return err
	}
	return k.setOwnEntry(ctx, ctl.Certificates, text)
}

// Certificates returns the certificates of this node, and those that the others have reported.
func (k *Keeper) Certificates() []proto.CertificateStatus {
	if k.Keys == nil {
		return nil
	}
	v, all := k.Store.View(), k.Keys.Certificates(k.Me.Addr)
	for id := range registry.Nodes(v) {
		text, _ := v.Get(ctl.NodeFile(id, ctl.Certificates))
		if id == k.Me.ID || registry.Addr(v, id) == k.Me.Addr || len(text) > maxCertificatesEntry {
			continue
		}
		var chain []proto.CertificateStatus
		if json.Unmarshal(text, &chain) == nil { // the entry is missing until the first pulse
			all = append(all, chain...)
		}
	}
	return all
}
