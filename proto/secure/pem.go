package secure

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"strings"
	"unicode/utf8"

	"github.com/ha/doozer/internal/text/textfile"
)

// dashes begins and ends a marker: the first or the last line of a part of a PEM file.
const dashes = "-----"

// cutMarker returns the text around the first marker, and that marker. It is "" if there is none.
func cutMarker(text string) (before, marker, after string) {
	for at := 0; ; at++ {
		i := strings.Index(text[at:], dashes)
		if i < 0 {
			return text, "", ""
		}
		at += i
		words, rest, isClosed := strings.Cut(text[at+len(dashes):], dashes)
		edge, kind, _ := strings.Cut(words, " ")
		isKind := kind != "" && strings.Trim(kind, "ABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789 ") == ""
		if isClosed && isKind && (edge == "BEGIN" || edge == "END") {
			return text[:at], dashes + words + dashes, rest
		}
	}
}

// isolateMarkers returns text with each marker on a line of its own, without blanks around it.
func isolateMarkers(text string) string {
	var b strings.Builder
	for {
		before, marker, after := cutMarker(text)
		if marker == "" {
			return b.String() + text
		}
		b.WriteString(strings.TrimRight(before, " \t\n\f") + "\n" + marker + "\n")
		text = strings.TrimPrefix(strings.TrimLeft(after, " \t"), "\n")
	}
}

// tidyPEM puts the first and the last line of each part on separate lines. They may share a line if
// files without a final line feed, or with a byte order mark, were joined. The library would ignore
// such parts. A part that it still cannot read is an error.
func tidyPEM(path, text string) (string, error) {
	if strings.HasPrefix(text, "\x30") && !utf8.ValidString(text) { // DER begins with the tag of an ASN.1 sequence
		return "",
			fmt.Errorf("%s is in a binary form (DER or PKCS #12), not PEM. These commands convert it: openssl x509 -inform DER for a certificate, "+
				"openssl pkey -inform DER for a key, openssl pkcs12 -nodes for both in one file", path)
	}
	text = strings.ReplaceAll(text, "\ufeff", "")
	text = isolateMarkers(strings.Join(textfile.Lines(text), "\n"))
	if read, parts := len(blocksOf(text, "")), strings.Count(text, "\n-----BEGIN "); read != parts {
		return "", fmt.Errorf("%s: %d of %d parts of it cannot be read: a line is missing or damaged (PEM)",
			path, parts-read, parts)
	}
	return text, nil
}

// explainPair returns why a certificate and a key do not go together, if it knows more than err.
func explainPair(cert, key string, err error) error {
	switch {
	case strings.Contains(key, "ENCRYPTED"):
		return errors.New("the key has a password, which a program cannot type: openssl pkey -in <key> -out <new key> removes it")
	case strings.Contains(key, "BEGIN OPENSSH"):
		return errors.New("the key is an OpenSSH key: use the private key of the certificate")
	case strings.Contains(cert, "BEGIN PKCS7"):
		return errors.New("the certificate is in PKCS #7: openssl pkcs7 -print_certs converts it")
	case strings.Contains(cert, "CERTIFICATE REQUEST"):
		return errors.New("this is a certificate signing request: use the certificate that your CA issues for it")
	case strings.TrimSpace(cert) == "" || strings.TrimSpace(key) == "":
		return errors.New("the certificate or the key is empty")
	}

	for i, block := range blocksOf(cert, "CERTIFICATE") {
		if _, other := tls.X509KeyPair(pem.EncodeToMemory(block), []byte(key)); other == nil && i > 0 {
			return errors.New("the certificate of this key has to be the first one in its file, before those of authorities: change their order")
		}
	}
	return err
}

// parseAuthorities returns all certificates of a file.
func parseAuthorities(path, text string) (*x509.CertPool, error) {
	text, err := tidyPEM(path, text)
	if err != nil {
		return nil, err
	}
	blocks := blocksOf(text, "CERTIFICATE") // skip other blocks: the file may also contain a key
	if len(blocks) == 0 {
		return nil, fmt.Errorf("%s has no certificate in it (PEM)", path)
	}

	pool := x509.NewCertPool()
	for i, block := range blocks {
		cert, err := x509.ParseCertificate(block.Bytes)
		if err != nil {
			return nil, fmt.Errorf("%s: certificate %d of it cannot be used: %w", path, i+1, err)
		}
		pool.AddCert(cert)
	}
	return pool, nil
}

// blocksOf returns the parts of a PEM file whose type ends with kind.
func blocksOf(text, kind string) (blocks []*pem.Block) {
	for block, rest := pem.Decode([]byte(text)); block != nil; block, rest = pem.Decode(rest) {
		if strings.HasSuffix(block.Type, kind) {
			blocks = append(blocks, block)
		}
	}
	return blocks
}
