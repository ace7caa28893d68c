package main

import "fmt"

// The README shows some rows of two tables, between the comments that headlineMarker names.
const (
	headlineTable  = "secure"
	etcdAPITable   = "etcdapi"
	headlineMarker = "figures"
)

// headline returns the figures for the README.
func (p published) headline() string {
	text := "| three nodes, on disk, with TLS and a user | Doozer | etcd | Doozer's lead | with etcd's client |\n" +
		"|---|---:|---:|---:|---:|\n"
	for _, row := range []string{someWritesRow, someReadsRow, loneWriteMicrosRow, writePause} {
		own, found := p.find(headlineTable, row)
		if !found {
			continue
		}
		byEtcdClient := "-"
		if r, found := p.find(etcdAPITable, row); found {
			byEtcdClient = formatRatio(r.lead)
		}
		text += fmt.Sprintf("| %s | %s | %s | %s | %s |\n",
			row, formatFigure(own.doozer), formatFigure(own.etcd), formatRatio(own.lead), byEtcdClient)
	}
	return text + "\nEach system serves its own Go client. " +
		"The last column is the lead in another run, in which both serve etcd's, " +
		"Doozer through `doozer-etcd`. The kill hits etcd's leader, and each of Doozer's nodes in turn. " +
		p.setting(headlineTable) + "\n"
}
