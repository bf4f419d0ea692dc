package manifest

import _ "github.com/weirstor/weir/tests/testenv" // makes plain go test skip the slower tiers
