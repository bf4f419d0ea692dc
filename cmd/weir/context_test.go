package main

import (
	"encoding/json"
	"os"
	"strings"

	"github.com/rogpeppe/go-internal/testscript"

	"github.com/weirstor/weir/admin/api"
)

// where DIR NAME sets the variable NAME to the admin address that the daemon recorded in the data
// directory DIR.
func where(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) != 2 {
		ts.Fatalf("usage: where DIR NAME")
	}
	b, err := os.ReadFile(ts.MkAbs(args[0] + "/run/addresses.json"))
	ts.Check(err)
	var a api.Addresses
	ts.Check(json.Unmarshal(b, &a))
	ts.Setenv(args[1], strings.TrimPrefix(a.Admin, "http://"))
	ts.Setenv(args[1]+"_PROVIDER", a.Provider)
}
