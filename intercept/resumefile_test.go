package intercept

import (
	"bytes"
	"testing"
)

// Every record that is read from a damaged file is a line of that file with its checksum.
func FuzzResumeFile(f *testing.F) {
	whole := appendResumeLine(appendResumeLine(nil, []byte(`{"first":3,"end":9}`)), []byte(`{"a": 1}`))
	f.Add(whole)
	f.Add(whole[:len(whole)-1])
	f.Add(bytes.Replace(whole, []byte(`"a"`), []byte(`"b"`), 1))

	f.Fuzz(func(t *testing.T, content []byte) {
		_, records := decodeResumeFile(content)
		for _, record := range records {
			if !bytes.Contains(content, appendResumeLine(nil, record)) {
				t.Errorf("the file does not have the record %q", record)
			}
		}
	})
}
