package writer

import (
	"context"
	"os"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/sys/wait"
	"github.com/ha/doozer/internal/text/textfile"
	"github.com/ha/doozer/proto/secure"
)

// reportRotation tells the cluster which step of a rotation the backup has taken, until ctx ends.
// "doozerd rotate" waits for that, because the next step would lock the backup out.
func (b *backup) reportRotation(ctx context.Context) {
	reported, isKnown := "", false
	for wait.Sleep(ctx, statusEvery) {
		text, err := describeRotation(b.cfg.Client)
		if err == nil && (!isKnown || text != reported) {
			err = b.publish(ctx, b.cfg.Report+ctl.RotationSuffix, []byte(text))
			reported, isKnown = text, err == nil || isAny(err, client.ErrPermission)
		}
		if err != nil {
			b.log.Debug("cannot report the step of a rotation", "err", err)
		}
	}
}

// describeRotation returns the report for a client, or "" outside of a rotation.
func describeRotation(cfg client.Config) (string, error) {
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
	if cfg.OldSecret == "" && len(cas) < 2 {
		return "", nil
	}
	return ctl.NewBackupRotation(cfg.Secret, cas).String(), nil
}
