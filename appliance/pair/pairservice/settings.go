package pairservice

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"io"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"reflect"
	"slices"

	"github.com/weirstor/weir/admin/strict"
	"github.com/weirstor/weir/appliance/config"
)

// machineSettings are the settings that may differ between the gateways of a pair.
var machineSettings = []string{"data", "name", "certs", "token_file", "memory", "scratch", "hosts", "providers", "pair", "admin", "admin_tls_cert", "admin_tls_key"}

// settingDigests returns a digest of each setting that a takeover should not change, by its key,
// and one of all hooks. Settings that name a file count by the file's content, and listen addresses
// by their ports.
func settingDigests(cfg config.Config) map[string]string {
	digests, fields := make(map[string]string), reflect.ValueOf(cfg)
	strict.Keys(fields.Type(), func(key string, field reflect.StructField) {
		if !slices.Contains(machineSettings, key) {
			value, _ := json.Marshal(fields.FieldByName(field.Name).Interface()) // a value that has no JSON form counts as equal
			digests[key] = digest(string(value))
		}
	})

	digests["nbd"], digests["iscsi"] = digest(firstPort(cfg.NBD)), digest(firstPort(cfg.ISCSI))

	for key, path := range map[string]string{
		"model":           cfg.Model,
		"nbd_tls_cert":    cfg.NBDTLSCert,
		"nbd_tls_key":     cfg.NBDTLSKey,
		"nbd_tls_clients": cfg.NBDTLSClients,
	} {
		digests[key] = fileDigest(path)
	}

	digests["hooks"] = hooksDigest(filepath.Join(cfg.Data, "hooks"))
	return digests
}

func digest(text string) string {
	sum := sha256.Sum256([]byte(text))
	return hex.EncodeToString(sum[:8])
}

// firstPort returns the port of the first listener, which is the one that is opened at the service
// address.
func firstPort(addresses string) string {
	list, _ := config.ParseListeners(addresses) // the check of the configuration reports an error
	if len(list) == 0 {
		return config.Off
	}
	_, port, _ := net.SplitHostPort(list[0].Address)
	return port
}

// digestBytesMax bounds how much of a file counts, because the digests are computed every few
// seconds.
const digestBytesMax = 1 << 20

// fileDigest returns "" unless path is a regular file that can be read.
func fileDigest(path string) string {
	if info, err := os.Stat(path); err != nil || !info.Mode().IsRegular() {
		return ""
	}
	f, err := os.Open(path)
	if err != nil {
		return ""
	}
	defer f.Close()
	content, _ := io.ReadAll(io.LimitReader(f, digestBytesMax)) // after an error, the digests differ
	return digest(string(content))
}

func hooksDigest(dir string) string {
	var list string
	for _, name := range hookNames(dir) {
		if name != addressHookName {
			list += fmt.Sprintln(name, fileDigest(filepath.Join(dir, name)))
		}
	}
	return digest(list)
}

// hookNames lists the executable files below dir, because hooks may keep logs or state next to
// themselves.
func hookNames(dir string) (names []string) {
	_ = fs.WalkDir(os.DirFS(dir), ".", func(name string, _ fs.DirEntry, _ error) error {
		info, err := os.Stat(filepath.Join(dir, name))
		if err == nil && info.Mode().IsRegular() && info.Mode()&0o111 != 0 {
			names = append(names, name)
		}
		return nil
	})
	return names
}
