package login

import _ "embed"

// Stylesheet is the design of the pages that come before a login.
//
//go:embed web/style.css
var Stylesheet string
