package main

import (
	"testing"
	"time"

	"github.com/bmizerany/assert"
)

func TestTokens(t *testing.T) {
	key := func(secret string) tokenKey {
		k, err := newTokenKey(secret)
		assert.Equal(t, nil, err)
		return k
	}

	now := time.Now()
	token := key("s").newToken("ann:secret", now.Add(time.Minute))
	credential, ok := key("s").open(token, now)
	assert.T(t, ok)
	assert.Equal(t, "ann:secret", credential)
	for _, c := range []struct {
		key   tokenKey
		token string
		now   time.Time
	}{
		{key("s"), token, now.Add(time.Minute)},
		{key("other"), token, now},
		{key(""), key("").newToken("ann:secret", now.Add(time.Minute)), now},
		{key("s"), token[1:], now},
		{key("s"), "", now},
		{key("s"), "ann:secret", now},
	} {
		_, ok := c.key.open(c.token, c.now)
		assert.T(t, !ok, c.token)
	}
}
