package nodesim

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"
	"strconv"
	"time"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/ctl"
)

// membership is what the tree says about the members.
type membership struct {
	files   tree     // all below ctl.Dir
	slots   []string // the paths of their files, sorted
	members []string // the ids in the slots
}

func readMembership(ctx context.Context, c *client.Client) (m membership, err error) {
	if m.files, err = readTree(ctx, c, ctl.Dir+"/**"); err != nil {
		return m, err
	}
	for _, file := range slices.Sorted(maps.Keys(m.files)) {
		if path.Dir(file) == ctl.Slots {
			m.slots, m.members = append(m.slots, file), append(m.members, m.files[file].Value)
		}
	}
	return m, nil
}

// entry returns an entry of a node, or "".
func (m membership) entry(id, name string) string { return m.files[ctl.NodeFile(id, name)].Value }

// beginChange changes the members or the mode. It waits for the result, unless the step runs in the
// background.
func (w *world) beginChange(s step) error {
	var change func() error
	switch s.action {
	case addSlot:
		w.slots++
		change = w.addSlot
	case removeMember:
		w.slots--
		change = w.removeSurplus
	case replaceMember:
		change = w.replaceMember
	case replaceEarly:
		change = func() error { return w.replaceEarly(w.hosts[rune(s.hosts[0])]) }
	default:
		change = func() error { return w.setMode(s.action == useFastMode) }
	}
	if !s.background {
		return change()
	}

	result := make(chan error, 1)
	w.change = result
	go func() { result <- change() }()
	return nil
}

// awaitChange returns the result of the change that runs in the background.
func (w *world) awaitChange() error {
	result := w.change
	if result == nil {
		return nil
	}
	w.change = nil
	return <-result
}

// addSlot is "doozer members add", unless there are as many slots as the operator wants.
func (w *world) addSlot() error {
	return w.administer(func(ctx context.Context, c *client.Client) error {
		m, err := readMembership(ctx, c)
		if err != nil || len(m.slots) >= w.slots {
			return err
		}
		name := 0
		for slices.Contains(m.slots, ctl.SlotFile(strconv.Itoa(name))) {
			name++
		}
		_, err = c.Set(ctx, ctl.SlotFile(strconv.Itoa(name)), client.Missing, nil)
		return err
	})
}

// removeSurplus is "doozer members remove", until there are as many slots as the operator wants.
// The nodes become spares.
func (w *world) removeSurplus() error {
	return w.administer(func(ctx context.Context, c *client.Client) error {
		for {
			m, err := readMembership(ctx, c)
			if err != nil || len(m.slots) <= w.slots {
				return err
			}
			last := m.slots[len(m.slots)-1]
			if err := c.Del(ctx, last, m.files[last].Rev); err != nil {
				return err
			}
		}
	})
}

// removeSlotOf is "doozer members remove" for the member on a host, which need not run.
func (w *world) removeSlotOf(h *host) error {
	journal, err := h.readJournalID()
	if err != nil {
		return err
	}
	w.slots--
	return w.administer(func(ctx context.Context, c *client.Client) error {
		m, err := readMembership(ctx, c)
		i := slices.IndexFunc(m.members, func(id string) bool { return m.entry(id, ctl.Journal) == journal })
		if err != nil || i < 0 {
			return err
		}
		return c.Del(ctx, m.slots[i], m.files[m.slots[i]].Rev)
	})
}

// replaceMember is "doozer members replace".
func (w *world) replaceMember() error {
	return w.administer(func(ctx context.Context, c *client.Client) error {
		m, err := readMembership(ctx, c)
		if err != nil {
			return err
		}
		for _, name := range w.layout.withJournals() {
			id, err := w.idOf(w.hosts[name])
			if err != nil {
				return err
			}
			if !slices.Contains(m.members, id) && m.entry(id, ctl.Addr) != "" {
				txn := new(client.Txn).Set(m.slots[0], m.files[m.slots[0]].Rev, []byte(id))
				for _, other := range m.slots[1:] {
					txn.Check(other, m.files[other].Rev)
				}
				_, err = c.Commit(ctx, txn)
				return err
			}
		}
		return errors.New("there is no spare")
	})
}

// replaceEarly writes the id of the node on a host into the first slot, as a script can. Unlike
// "doozer members replace" it does not wait until that node has registered.
func (w *world) replaceEarly(h *host) error {
	return w.administer(func(ctx context.Context, c *client.Client) error {
		id, err := w.idOf(h)
		if err != nil {
			return err
		}
		_, err = c.Set(ctx, ctl.SlotFile("0"), client.Clobber, []byte(id))
		return err
	})
}

// idOf returns the id of the node on a host.
func (w *world) idOf(h *host) (id string, err error) {
	err = w.ask(h, func(ctx context.Context, c *client.Client) (err error) {
		id, err = c.Self(ctx)
		return err
	})
	return id, err
}

// deleteJournals tries to delete the file that lists the journals. The cluster may refuse that.
func (w *world) deleteJournals() {
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	w.log.add("operator", fmt.Sprint("the deletion returns ", w.admin.Del(ctx, ctl.Journals, client.Clobber)))
}
