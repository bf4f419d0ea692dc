package client_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"os"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
	"github.com/weirstor/weir/admin/client"
)

// This example lists the volumes of a daemon on the same computer. It finds the address and the
// token in the data directory.
func Example() {
	c, err := client.New(client.Options{Data: "/var/lib/weir/up"})
	if err != nil {
		log.Fatal(err)
	}
	defer c.Close()

	status, err := client.Do(context.Background(), c, calls.GetStatus, calls.None{})
	if err != nil {
		log.Fatal(err)
	}

	for _, v := range status.Volumes {
		fmt.Println(v.Name, v.Size)
	}
}

// Do makes any call of package calls. This example sets a quota at a daemon on another computer.
func ExampleDo() {
	c, err := client.New(client.Options{
		Address:     "https://gateway.example.org:8480",
		Token:       os.Getenv("WEIR_TOKEN"),
		Fingerprint: os.Getenv("WEIR_FINGERPRINT"),
	})
	if err != nil {
		log.Fatal(err)
	}
	defer c.Close()

	in := calls.ToGroup[api.QuotaSet]{Group: "shop", Body: api.QuotaSet{Bytes: 500 << 30}}
	quota, err := client.Do(context.Background(), c, calls.SetQuota, in)
	switch {
	case errors.Is(err, api.ErrNotFound):
		fmt.Println("there is no such group")
	case err != nil:
		log.Fatal(err)
	default:
		fmt.Println("the quota is", quota.Bytes)
	}
}
