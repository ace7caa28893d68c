// Package secure provides TLS for the port of clients and nodes, and for the web page.
//
// A node has a certificate, its key, and the certificate of the authority (CA) that signed those of
// all nodes. It presents its certificate on all connections. Other nodes must present a server
// certificate. Clients need a certificate only if that is configured. So one authority can sign for
// both.
package secure
