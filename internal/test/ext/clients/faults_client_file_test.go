package clients

import (
	"crypto/rand"
	"errors"
	"os"
	"time"

	"github.com/ha/doozer/internal/clientfile"
	"github.com/ha/doozer/internal/rights"
	"github.com/ha/doozer/proto/secure"
)

func (tr *trial) clientFile() string { return tr.copy + ".client" }

func deleteClientFile(tr *trial) error { return os.Remove(tr.clientFile()) }

func (tr *trial) editClientFile(edit func(*clientfile.File)) error {
	f, err := clientfile.Read(tr.clientFile())
	if err != nil {
		return err
	}
	edit(f)
	return replaceByRename(tr.clientFile(), f.Text())
}

// rotateSecret replaces the user's secret, first in its file.
func rotateSecret(tr *trial) error {
	secret := rand.Text()
	hashed, err := rights.NewSecret("2", secret)
	return errors.Join(err, tr.editClientFile(func(f *clientfile.File) { f.Secret = tr.ownUserName() + ":" + secret }),
		tr.set(rights.FilePath(tr.ownUserName()), hashed.String()+"\nwrite /trials/**\n"))
}

func saveWrongSecret(tr *trial) error {
	return tr.editClientFile(func(f *clientfile.File) { f.Secret += "X" })
}

// moveToNewCA replaces the CA in the file, and two of its addresses by one that has the new CA.
func moveToNewCA(tr *trial) error {
	cert, key, err := secure.NewAuthority("next")
	path, next := tr.copy+".pem", *tr.faultCluster
	if err = errors.Join(err, os.WriteFile(path, []byte(cert+key), 0o600)); err != nil {
		return err
	}
	if next.keys, err = (secure.Issuer{CA: path, Key: path, Lifetime: time.Hour}).Open(); err != nil {
		return err
	}
	addrs := startRelays(tr.t, &next, "", []string{tr.Machines[0].Addr, tr.Machines[0].HTTP}).addrs
	return tr.editClientFile(func(f *clientfile.File) {
		f.Nodes, f.URLs, f.CAs = []string{f.Nodes[0], addrs[0]}, []string{f.URLs[0], "https://" + addrs[1]}, []string{cert}
	})
}
