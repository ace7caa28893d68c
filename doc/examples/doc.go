// Package examples contains programs that use Doozer, with transcripts that show them at work.
// README.md explains them.
//
// The tests type the commands of the transcripts, and of some pages of the manual, in a shell. They
// start real clusters, and compare the output with the text.
package examples
