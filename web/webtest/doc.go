// Package webtest tests the web page in Chromium, and the answers of the HTTP interface against its
// OpenAPI description. It is a module of its own because the libraries for these tests would
// otherwise be dependencies of every program that imports Doozer's client.
package webtest
