# await_orders signals that the guest's state can be saved. In each restored copy, it runs that copy's commands and returns.
await_orders() {
	echo frozen
	until dd if=/dev/vda bs=4096 count=1 iflag=direct 2>/dev/null | tr -d '\0' >/orders && grep -q '^# go' /orders; do sleep 0.1; done
	. /orders
}
