// Package secure provides TLS for the port of clients and nodes, and for the web page.
//
// A node has a certificate, its key, and the certificate of the authority (CA) that signed those of
// all nodes. It presents its certificate on all connections. Other nodes must present a server
// certificate, so a client certificate does not let its owner join as a node. One authority can
// therefore sign for both nodes and clients. Clients need a certificate only if that is configured.
package secure
