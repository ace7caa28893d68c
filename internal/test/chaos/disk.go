package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"syscall"
)

// disk is a folder for a journal. If it is a small disk of its own, it can be filled.
type disk struct {
	dir     string
	mounted bool
}

// mount makes the folder a disk of the given size. Without the right to mount, it stays a plain
// folder, and mount returns the reason.
func (d *disk) mount(megabytes int) error {
	_, err := runTool("mount", "-t", "tmpfs", "-o", fmt.Sprintf("size=%dm", megabytes), "tmpfs", d.dir)
	d.mounted = err == nil
	return err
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

// close unmounts the disk. Unless keepAs is empty, it first copies the files to that folder.
func (d *disk) close(keepAs string) (err error) {
	if !d.mounted {
		return nil
	}
	if keepAs != "" {
		_ = d.clear()
		err = os.CopyFS(keepAs, os.DirFS(d.dir))
	}
	_, failed := runTool("umount", d.dir)
	return errors.Join(err, failed)
}
