package main

import (
	"errors"
	"fmt"
	"net"

	"github.com/ha/doozer/proto"
)

// isolateDrill keeps real clients away from a node with -drill, which rehearses a recovery. The node has
// the cluster's name, secrets and CA, so clients would accept it, and their writes would be lost. It may
// also have a member's machine and settings. So it gets a single port, which no client has reason to
// dial.
func (opt *options) isolateDrill() error {
	switch {
	case !opt.peer.Drill:
		return nil
	case opt.supersede:
		return errors.New("a drill cannot supersede a cluster: leave out -supersede")
	case opt.names != "":
		return errors.New(`-drill must not register with the real cluster's name service: give -b ""`)
	case opt.mode.decides():
		return nil
	}

	opt.web, opt.dns.Addr, opt.etcd = "false", "", etcdOptions{}

	// Collect the ports that real clients may dial. Hosts are ignored, because names, NAT and load
	// balancers can lead to any machine.
	dialed := map[string]bool{proto.DefaultPort: true}
	for _, seed := range opt.peer.Attach {
		if _, port, err := net.SplitHostPort(seed); err == nil {
			dialed[port] = true
		}
	}
	for _, own := range []string{opt.peer.Addr, opt.peer.Advertise} {
		if _, port, _ := net.SplitHostPort(own); dialed[port] {
			return fmt.Errorf("-drill: real clients could reach %.100s: "+
				"give -listen and -advertise a port that is neither %s nor in -peers", own, proto.DefaultPort)
		}
	}
	return nil
}
