package textfile

import (
	"encoding/binary"
	"io"
	"reflect"
	"strings"
	"testing"
	"testing/iotest"
	"unicode/utf16"
)

// savedForms returns text, which ends with a newline, as several editors save it.
func savedForms(text string) map[string][]byte {
	crlf := strings.ReplaceAll(text, "\n", "\r\n")
	forms := map[string][]byte{
		"plain":            []byte(text),
		"no final newline": []byte(strings.TrimSuffix(text, "\n")),
		"blank lines":      []byte("\n" + text + "\n \n"),
		"CRLF":             []byte(crlf),
		"CR":               []byte(strings.ReplaceAll(text, "\n", "\r")),
		"byte order mark":  []byte(byteOrderMark + crlf),
	}

	for _, order := range []binary.AppendByteOrder{binary.LittleEndian, binary.BigEndian} {
		for _, unit := range utf16.Encode([]rune(byteOrderMark + crlf)) {
			forms[order.String()] = order.AppendUint16(forms[order.String()], unit)
		}
	}

	return forms
}

func TestSecrets(t *testing.T) {
	for _, c := range []struct{ text, password, token string }{ // "" means that the text is refused
		{"geheim-ä", "geheim-ä", "geheim-ä"},
		{"# for the mail server\nhush", "hush", "hush"},
		{"#hush", "#hush", "#hush"},
		{`"hush"`, `"hush"`, "hush"},
		{" hush # rotated in May", " hush # rotated in May", "hush"},
		{`'hu#sh' # note`, `'hu#sh' # note`, "hu#sh"},
		{`"hu"sh`, `"hu"sh`, `"hu"sh`},
		{`export pw="a \"b\" # c" # note`, `a "b" # c`, `a "b" # c`},
		{`SMTP_PASSWORD='it'\''s'`, "it's", "it's"},
		{"WEIR_TOKEN = hush", "hush", "hush"},
		{"ABC=def", "ABC=def", "ABC=def"},
		{"KEY==", "KEY==", "KEY=="},
		{`TOKEN=""`, "", ""},
		{"SMTP_PASSWORD=", "", ""},
		{"# a\n# b", "", ""},
		{"h\x00u\x00", "", ""},
		{"", "", ""},
	} {
		for form, b := range savedForms(c.text + "\n") {
			password, err1 := Password(b)
			scanned, err2 := ScanPassword(strings.NewReader(string(b)))
			token, err3 := Token(b)
			if password != c.password || scanned != c.password || token != c.token || (err1 != nil) != (password == "") ||
				(err2 != nil) != (scanned == "") || (err3 != nil) != (token == "") {
				t.Errorf("%q, %s: password %q (%v), from a stream %q (%v), token %q (%v)", c.text, form, password, err1, scanned, err2, token, err3)
			}
		}

		if warned := Caveat(c.password) != ""; c.password != c.token && !warned || c.text == "geheim-ä" && warned {
			t.Errorf("%q: warned is %v", c.text, warned)
		}
	}

	if _, err := Password([]byte("hush\nmore\n")); err == nil || strings.Contains(err.Error(), "hush") {
		t.Errorf("two lines: %v", err)
	}
	if got, err := ScanPassword(io.MultiReader(strings.NewReader("hush\n"), iotest.ErrReader(io.ErrNoProgress))); got != "hush" || err != nil {
		t.Errorf("a stream that does not end: %q, %v", got, err)
	}
}

func TestVariables(t *testing.T) {
	one := Profiles{DefaultProfile: {"ID": "me", "KEY": "a#b=c"}}
	for text, want := range map[string]Profiles{
		"ID=me\nKEY=a#b=c": one,
		"# keys\nexport ID=\"me\"\nexport KEY='a#b=c' # new":                                       one,
		"[default] ; mine\nid = me ; note\n  key=a#b=c":                                            one,
		"$Env:ID=\"me\"\nSET KEY=a#b=c":                                                            one,
		"[default]\nid=me\n[profile admin]\nid=root":                                               {DefaultProfile: {"ID": "me"}, "admin": {"ID": "root"}},
		"set ID=me\nset KEY=a#b=c\nREM set ID=old\n@rem ID=old\n:: set ID=old\n// ID=old\n#ID=old": one,
		"declare -x ID=me\nREMOTE=x":                                                               {DefaultProfile: {"ID": "me", "REMOTE": "x"}},
		"ID=me\nhush":                                                                              nil,
		"ID=me\n-- ID=hush":                                                                        nil,
		"ID=me\n<#\n$Env:ID=hush\n#>":                                                              nil,
	} {
		for form, b := range savedForms(text + "\n") {
			if got, err := Variables(b); !reflect.DeepEqual(got, want) || (err != nil) != (want == nil) ||
				err != nil && strings.Contains(err.Error(), "hush") {
				t.Errorf("%q, %s: %v, %v", text, form, got, err)
			}
		}
	}
}

func TestConcatenatedFiles(t *testing.T) {
	if got := Decode([]byte(strings.Repeat(byteOrderMark+"a\r\n", 2))); string(got) != "a\na\n" {
		t.Errorf("%q", got)
	}
}

func FuzzSecrets(f *testing.F) {
	for _, b := range savedForms("[a]\nexport KEY=\"a\\\"\"'b' # c\n") {
		f.Add(b)
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		_, _ = Variables(b)
		if token, err := Token(b); err == nil && (token == "" || strings.Contains(token, "\n")) {
			t.Errorf("token %q", token)
		}
	})
}

func TestMailedTokenNamesItsDamage(t *testing.T) {
	for text, cause := range map[string]string{"weir_abc\ndef": "wrapped", "> weir_abcdef": "begins with >"} {
		t.Setenv("TEST_TOKEN", text)
		if token, err := EnvToken("TEST_TOKEN"); err == nil || !strings.Contains(err.Error(), cause) {
			t.Errorf("%q gives %q, %v; want an error with %q", text, token, err, cause)
		}
	}
}
