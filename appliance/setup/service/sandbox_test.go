package service

import "testing"

func TestSandboxRunsNoCommandOfTheService(t *testing.T) {
	const unit = "[Unit]\nOnFailure=page.service\n[Service]\nUser=weir\nExecStart=weir \\\n gateway\n[Install]\nWantedBy=x\n[Service]\n ExecStopPost=umount /srv\nProtectHome=no"
	if got := environmentOf(unit); got != "User=weir\nProtectHome=no\n" {
		t.Errorf("the check would run with:\n%s", got)
	}
}
