// Package webtest tests the web page in Chromium, and the HTTP interface against its OpenAPI
// description, also with a generated client. It is a module of its own because the libraries for
// these tests would otherwise be dependencies of every program that imports Doozer's client.
package webtest
