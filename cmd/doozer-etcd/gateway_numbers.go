package main

import (
	"bytes"
	"regexp"
	"strconv"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/ha/doozer/store"
)

// Lua's cjson writes numbers with 14 significant digits. Revisions come from the clock, and have 15
// digits in a cluster that starts after March 2029. cjson then sends 100000000000005 as
// 1.0000000000001e+14, which is a valid number. A watch from that revision would silently miss changes.

// cjsonDigits is the number of significant digits that cjson writes by default.
const cjsonDigits = 14

// revisionFields are the ends of the names of all fields with a revision, in both spellings of JSON.
// The closing quote keeps them from matching inside a string.
var revisionFields = [][]byte{[]byte(`evision"`), []byte(`"rev"`)}

// exponentForm matches the value of a field if C's printf has written it with an exponent, also in a
// string. A power of ten such as 1e+18 does not match: clients use it for "no limit".
var exponentForm = regexp.MustCompile(`^\s*:\s*"?(\d\.(\d+)e\+(\d\d))`)

// checkRevisions returns an error if a request of the JSON API has a revision that was rounded.
func checkRevisions(request []byte) error {
	for _, field := range revisionFields {
		for _, rest, found := bytes.Cut(request, field); found; _, rest, found = bytes.Cut(rest, field) {
			match := exponentForm.FindSubmatch(rest)
			if match == nil {
				continue
			}
			number, fraction := match[1], match[2]
			exponent, _ := strconv.Atoi(string(match[3])) // two digits always parse
			value, _ := strconv.ParseFloat(string(number), 64)
			isNoLimit := value > store.MaxRev // such as 2^53, which cjson writes as 9.007199254741e+15
			if exponent >= cjsonDigits && exponent > len(fraction) && !isNoLimit {
				return status.Errorf(codes.InvalidArgument, "the revision %s was rounded: send all of its digits, "+
					"in Lua with cjson.encode_number_precision(16)", number)
			}
		}
	}
	return nil
}
