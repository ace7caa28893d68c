package writer

import (
	"context"
	"encoding/json"
	"fmt"
	"os"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/text/textfile"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/proto/secure"
)

// reportRotation tells the cluster which step of a rotation of secrets and CAs the backup has taken,
// until ctx ends. "doozerd rotate" waits for that, because the next step would lock the backup out.
func (b *backup) reportRotation(ctx context.Context) {
	reported, isKnown := "", false
	for awaitTick(ctx, statusEvery) {
		text, err := b.describeRotation(ctx)
		if err == nil && (!isKnown || text != reported) {
			err = b.publish(ctx, b.cfg.Report+ctl.RotationSuffix, []byte(text))
			reported, isKnown = text, err == nil || isAny(err, client.ErrPermission)
		}
		if err != nil {
			b.log.Debug("cannot report the step of a rotation", "err", err)
		}
	}
}

// describeRotation returns the backup's report on which secret and CAs it uses, or "" unless secrets or
// CAs are being rotated.
func (b *backup) describeRotation(ctx context.Context) (string, error) {
	cfg := b.cfg.Client
	var cas []string
	if info, err := os.Stat(cfg.TLS.CA); err == nil && info.Mode().IsRegular() { // a pipe can be read only once
		text, err := textfile.Read(cfg.TLS.CA)
		if err == nil {
			cas, _, err = secure.SplitPEM(cfg.TLS.CA, text)
		}
		if err != nil {
			return "", err
		}
	}
	if cfg.OldSecret == "" {
		if rotates, err := b.rotatesCAs(ctx, cas); !rotates {
			return "", err
		}
	}
	return ctl.NewBackupRotation(cfg.Secret, cas).String(), nil
}

// rotatesCAs reports whether cas has several certificates because of a rotation. A company's own CA file
// can also be a chain or a bundle, so for such a file the nodes' reports decide.
func (b *backup) rotatesCAs(ctx context.Context, cas []string) (bool, error) {
	if len(cas) < 2 {
		return false, nil
	}
	if secure.IsGeneratedCA(cas[0]) && secure.IsGeneratedCA(cas[len(cas)-1]) {
		// Two CAs that Doozer has generated mean a rotation, even if the nodes have finished it without
		// this machine.
		return true, nil
	}

	ctx, cancel := context.WithTimeout(ctx, pollTimeout)
	defer cancel()
	for f, err := range b.c.Walk(ctx, ctl.NodeFile("*", ctl.Rotation), client.Local()) {
		if err != nil {
			return false, fmt.Errorf("read the rotation steps of the nodes: %w", err)
		}
		var step proto.Rotation
		if json.Unmarshal(f.Value, &step) == nil && step != (proto.Rotation{}) {
			return true, nil
		}
	}
	return false, nil
}
