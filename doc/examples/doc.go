// Package examples contains programs that use Doozer, with transcripts that show them at work.
// README.md explains them.
package examples
