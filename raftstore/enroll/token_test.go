package enroll

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"reflect"
	"strings"
	"testing"
)

func sample(t testing.TB) Token {
	t.Helper()
	token, err := NewToken("node", []byte("authority"), []string{"a.example:8481", "[::1]:8481"})
	if err != nil {
		t.Fatal(err)
	}
	return token
}

func TestToken(t *testing.T) {
	want := sample(t)
	got, err := Parse("  " + want.String() + "\n")
	if err != nil || !reflect.DeepEqual(got, want) {
		t.Fatalf("parsed %+v, %v, want %+v", got, err, want)
	}
	if other := sample(t); other.Secret == want.Secret {
		t.Error("two tokens with one secret")
	}

	text := want.String()
	for cut := range text {
		if _, err := Parse(text[:cut]); !errors.Is(err, ErrToken) {
			t.Fatalf("cut to %d bytes: %v", cut, err)
		}
	}

	for i := len(Prefix); i < len(text); i++ {
		bad := []byte(text)
		bad[i] = map[bool]byte{true: 'B', false: 'A'}[bad[i] == 'A']
		if _, err := Parse(string(bad)); !errors.Is(err, ErrToken) {
			t.Fatalf("letter %d mistyped: %v", i, err)
		}
	}

	for name, bad := range map[string]Token{
		"a role that is none": {Role: "root", Addresses: []string{"a:1"}},
		"no address":          {Role: "node"},
		"no port":             {Role: "node", Addresses: []string{"a"}},
		"a long name":         {Role: "node", Addresses: []string{strings.Repeat("a", 256) + ":1"}},
	} {
		if err := bad.valid(); !errors.Is(err, ErrToken) {
			t.Errorf("%s: %v", name, err)
		}
	}

	many := make([]string, AddressesMax+3)
	for i := range many {
		many[i] = fmt.Sprintf("n%d:1", i)
	}

	if token, err := NewToken("gateway", nil, many); err != nil || len(token.Addresses) != AddressesMax {
		t.Errorf("%d addresses, %v", len(token.Addresses), err)
	}
}

func TestMessage(t *testing.T) {
	want := Request{Secret: []byte{1, 2}, Role: "node", Name: "n", CSR: []byte{3}}
	var b bytes.Buffer
	if err := WriteMessage(&b, want); err != nil {
		t.Fatal(err)
	}

	whole := bytes.Clone(b.Bytes())
	var got Request
	if err := ReadMessage(&b, &got); err != nil || !reflect.DeepEqual(got, want) {
		t.Fatalf("read %+v, %v", got, err)
	}

	for cut := range whole {
		if err := ReadMessage(bytes.NewReader(whole[:cut]), &got); err == nil {
			t.Fatalf("cut to %d bytes: read", cut)
		}
	}

	for name, bad := range map[string]string{
		"too long":      "\xff\xff\xff\xff",
		"unknown field": "\x00\x00\x00\x07{\"x\":1}",
		"two values":    "\x00\x00\x00\x04{}{}",
		"not JSON":      "\x00\x00\x00\x01{",
	} {
		if err := ReadMessage(strings.NewReader(bad), &got); !errors.Is(err, ErrMessage) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// TestSpecification compares docs/dev/formats/token.md with the code.
func TestSpecification(t *testing.T) {
	b, err := os.ReadFile("../../docs/dev/formats/token.md")
	if err != nil {
		t.Fatal(err)
	}

	for _, row := range []string{
		fmt.Sprintf("| `Prefix` | `%s` |", Prefix), fmt.Sprintf("| `Version` | %d |", Version),
		fmt.Sprintf("| `SecretBytes` | %d |", SecretBytes), fmt.Sprintf("| `AddressesMax` | %d |", AddressesMax),
		fmt.Sprintf("| `Protocol` | `%s` |", Protocol), fmt.Sprintf("| `messageMax` | %d |", messageMax),
	} {
		if !strings.Contains(string(b), "\n"+row) {
			t.Errorf("docs/dev/formats/token.md has no row %q", row)
		}
	}

	for n, role := range roles {
		if !strings.Contains(string(b), fmt.Sprintf("%d %s", n, role)) {
			t.Errorf("docs/dev/formats/token.md does not say that role %d is %s", n, role)
		}
	}
}

func FuzzParse(f *testing.F) {
	f.Add(sample(f).String())
	f.Add(Prefix)
	f.Add(Prefix + "AQEB")

	f.Fuzz(func(t *testing.T, s string) {
		token, err := Parse(s)
		if err != nil {
			if !errors.Is(err, ErrToken) {
				t.Errorf("error is %v", err)
			}
			return
		}
		if again, err := Parse(token.String()); err != nil || !reflect.DeepEqual(again, token) {
			t.Errorf("%q does not come back: %v", s, err)
		}
	})
}

func FuzzReadMessage(f *testing.F) {
	var b bytes.Buffer
	_ = WriteMessage(&b, Request{Secret: []byte{1}, Role: "node", Name: "n", CSR: []byte{2}})
	f.Add(b.Bytes())
	f.Add([]byte{0, 0, 0, 2, '{', '}'})
	f.Fuzz(func(t *testing.T, b []byte) {
		var r Request
		_ = ReadMessage(bytes.NewReader(b), &r)
		var reply Reply
		_ = ReadMessage(bytes.NewReader(b), &reply)
	})
}
