package access

import (
	"bytes"
	"crypto/hmac"
	"encoding/hex"
	"slices"
)

// voucherSide is the Side with which vouchers are computed, so that a voucher cannot pass as a proof
// between nodes, or the other way round.
const voucherSide Side = "voucher"

// voucherMark follows the user's name and its colon in a voucher, as in "alice:voucher ...".
const voucherMark = "voucher "

// Voucher returns a credential that Identify accepts for a user in place of its secret. A gateway
// presents it for a client that it has authenticated itself, so that the node applies the user's
// rules. Only a holder of the secret for writes can compute it.
//
// It has a proof for each such secret, so all nodes accept it during a rotation.
func (s *Secrets) Voucher(user string) string {
	voucher := []byte(user + ":" + voucherMark)
	for _, key := range s.keys {
		voucher = append(voucher, key.proofForUser([]byte(user))...)
	}
	return string(voucher)
}

func (k Key) proofForUser(name []byte) []byte {
	return hex.AppendEncode(nil, k.Proof(voucherSide, name))
}

// isVoucher reports whether text is the part of a user's Voucher after the colon.
func (s *Secrets) isVoucher(name, text []byte) bool {
	proofs, ok := bytes.CutPrefix(text, []byte(voucherMark))
	return ok && slices.ContainsFunc(s.keys, func(key Key) bool {
		want := key.proofForUser(name)
		n := min(len(want), len(proofs))
		return hmac.Equal(proofs[:n], want) || hmac.Equal(proofs[n:], want)
	})
}
