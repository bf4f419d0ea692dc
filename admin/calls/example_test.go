package calls_test

import (
	"fmt"
	"log"

	"github.com/weirstor/weir/admin/calls"
)

// A call describes its route, and turns its input into a request. Function Do of package
// admin/client also sends the request.
func ExampleCall() {
	call := calls.GetQuota
	request, err := call.Encode(calls.OfGroup{Group: "shop"})
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(call.Method, call.URL(request))
	fmt.Println("role:", call.Role)
	// Output:
	// GET /api/v1/groups/shop/quota
	// role: viewer
}
