// This program uses the client that oapi-codegen generates from openapi.json, and prints the
// results. Its arguments are a node's URL, a user's "name:secret", and the CA's file.
package main

import (
	"context"
	"crypto/tls"
	"fmt"
	"log"
	"net/http"
	"os"
	"strings"

	"github.com/ha/doozer/proto/secure"
)

// must ends the program after an error.
func must[T any](result T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return result
}

func main() {
	url, login, ca := os.Args[1], os.Args[2], os.Args[3]
	transport := &http.Transport{TLSClientConfig: &tls.Config{RootCAs: must(secure.ReadAuthorities(ca))}}
	c := must(NewClientWithResponses(url, WithHTTPClient(&http.Client{Transport: transport}),
		WithRequestEditorFn(func(_ context.Context, r *http.Request) error {
			name, secret, _ := strings.Cut(login, ":")
			r.SetBasicAuth(name, secret)
			return nil
		})))
	ctx := context.Background()
	put := func(value string, params *PutFileParams) *PutFileResponse {
		return must(c.PutFileWithBodyWithResponse(ctx, "app/db", params, "application/octet-stream", strings.NewReader(value)))
	}

	first := put("one\xff", nil).JSON200.Rev
	fmt.Println("the revision needs 64 bits:", int64(first) > 1<<32)
	read := must(c.GetFileWithResponse(ctx, "app/db", &GetFileParams{Rev: &first}))
	fmt.Printf("read: %q\n", read.Body)

	unchanged := &PutFileParams{IfMatch: new(read.HTTPResponse.Header.Get("ETag"))}
	second := put("two", unchanged).JSON200.Rev
	fmt.Println("compare-and-set:", second > first, put("three", unchanged).JSONDefault.Error)

	for _, rev := range []Revision{first, second} {
		answer := must(c.TxnWithResponse(ctx, nil, Transaction{Steps: []Step{
			{Op: "check", Path: "/app/db", Rev: &rev},
			{Op: "set", Path: "/app/port", Rev: new(Revision(0)), Value: new("5432")},
		}}))
		fmt.Println("transaction:", answer.StatusCode())
	}
	for _, f := range must(c.WalkWithResponse(ctx, &WalkParams{Glob: new("/app/*")})).JSON200.Files {
		fmt.Println(f.Path, *f.Text)
	}

	session := must(c.BeginSessionWithResponse(ctx, &BeginSessionParams{Lease: new(int64(600))})).JSON200.Session
	must(c.TakeLockWithBodyWithResponse(ctx, "app/lock", &TakeLockParams{Session: session}, "application/octet-stream", nil))
	holder := must(c.GetLockWithResponse(ctx, "app/lock", nil)).JSON200.Holder
	fmt.Println("lock:", *holder.Session == session, holder.Token > second)
}
