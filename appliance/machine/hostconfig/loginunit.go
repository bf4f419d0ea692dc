package hostconfig

import (
	"github.com/weirstor/weir/admin/recipe"
	"github.com/weirstor/weir/target/shell"
)

// loginUnitOf returns the name of the unit for a target. All characters of an iSCSI name are
// allowed in it. recipe.Preparation installs the unit's template.
func loginUnitOf(iqn string) string { return "weir-login@" + iqn + ".service" }

// withSystemd returns a command that does nothing on a host without systemd.
func withSystemd(command string) string { return "[ ! -d /run/systemd/system ] || " + command }

// startLoginUnit returns the commands that start the unit for a target.
func (a *attachment) startLoginUnit(iqn string) []string {
	start := "systemctl enable --now "
	if a.isPoint {
		start = "systemctl start "
	}
	return []string{withSystemd("systemctl daemon-reload"), withSystemd(start + shell.Word(loginUnitOf(iqn)))}
}

// stopLoginUnit returns the commands that stop the unit of the target in the shell variable target.
// The unit would otherwise log in again. A host that was attached with the steps of an earlier
// release has no such unit.
func stopLoginUnit() []string {
	return []string{
		"if [ -d /run/systemd/system ] && [ -e " + recipe.LoginUnitPath + " ]; then",
		`  systemctl disable --now "` + loginUnitOf("$target") + `"`,
		"fi",
	}
}
