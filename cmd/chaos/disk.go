package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
)

// disk is a folder for a journal. If it is a small disk of its own, it can be filled.
type disk struct {
	dir     string
	mounted bool
}

// newDisk mounts a disk of the given size at dir. Without the right to mount, it returns a plain
// folder, and the reason.
func newDisk(ctx context.Context, dir string, megabytes int) (*disk, error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, err
	}
	d := &disk{dir: dir}
	size := fmt.Sprintf("size=%dm", megabytes)
	out, err := exec.CommandContext(ctx, "mount", "-t", "tmpfs", "-o", size, "tmpfs", dir).CombinedOutput()
	if err != nil {
		return d, fmt.Errorf("no disks of their own: %w: %s", err, strings.TrimSpace(string(out)))
	}
	d.mounted = true
	return d, nil
}

func (d *disk) ballast() string { return filepath.Join(d.dir, "ballast") }

// fill writes until the disk is full.
func (d *disk) fill() error {
	f, err := os.Create(d.ballast())
	if err != nil {
		return err
	}
	defer f.Close()

	block := make([]byte, 64<<10)
	for len(block) > 0 {
		_, err := f.Write(block)
		if errors.Is(err, syscall.ENOSPC) {
			block = block[:len(block)/2]
		} else if err != nil {
			return err
		}
	}
	return nil
}

// clear makes space again.
func (d *disk) clear() error { return os.Remove(d.ballast()) }

// copyTo copies what is on the disk to a folder that outlives it.
func (d *disk) copyTo(dir string) error {
	if !d.mounted {
		return nil
	}
	_ = d.clear()
	return os.CopyFS(dir, os.DirFS(d.dir))
}

func (d *disk) close(ctx context.Context) error {
	if !d.mounted {
		return nil
	}
	d.mounted = false
	if out, err := exec.CommandContext(context.WithoutCancel(ctx), "umount", d.dir).CombinedOutput(); err != nil {
		return fmt.Errorf("umount %s: %w: %s", d.dir, err, out)
	}
	return nil
}
