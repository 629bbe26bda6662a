package keyfile

import (
	"bytes"
	"fmt"
)

// CheckFormat returns an error, with the command that converts the file, if content is an encrypted
// key or PKCS#12.
func CheckFormat(file string, content []byte) error {
	switch {
	case isPKCS12(content):
		return fmt.Errorf("%[1]s is a PKCS#12 file, but PEM is needed: convert it with openssl pkcs12 -in %[1]s -nodes -out converted.pem", file)
	case bytes.Contains(content, []byte("BEGIN ENCRYPTED PRIVATE KEY")), bytes.Contains(content, []byte("Proc-Type: 4,ENCRYPTED")):
		return fmt.Errorf("%[1]s is an encrypted key, but one without a passphrase is needed: convert it with openssl pkey -in %[1]s -out decrypted.pem", file)
	}
	return nil
}

// isPKCS12 looks for a sequence that begins with the version 3 and another sequence (RFC 7292,
// section 4). encoding/asn1 would refuse the indefinite lengths that some programs write.
func isPKCS12(content []byte) bool {
	const sequence, version = "\x30", "\x02\x01\x03"
	head := content[:min(len(content), 10)] // A length takes up to five bytes.
	return bytes.HasPrefix(head, []byte(sequence)) && bytes.Contains(head, []byte(version+sequence))
}
