package main

import (
	"context"
	"fmt"
	"io"
	"net/http"
)

// fetch returns the body of the answer to a request over HTTP. The secret may be empty.
func fetch(ctx context.Context, web *http.Client, method, url, secret string) ([]byte, error) {
	r, err := http.NewRequestWithContext(ctx, method, url, nil)
	if err != nil {
		return nil, err
	}
	if secret != "" {
		r.SetBasicAuth("", secret)
	}

	got, err := web.Do(r)
	if err != nil {
		return nil, err
	}
	defer got.Body.Close()
	body, err := io.ReadAll(got.Body)
	if got.StatusCode >= 300 {
		err = fmt.Errorf("%s %s: %s: %s", method, url, got.Status, body)
	}
	return body, err
}
