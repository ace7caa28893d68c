// Package api says what a request means, whether it arrives over TCP or over HTTP.
package api
