package web

// allPages lists the pages of the site.
func (s *Site) allPages() []*page {
	return []*page{
		s.overviewPage(), s.volumesPage(), s.volumePage(), s.topFilesFragment(),
		s.groupsPage(), s.groupPage(), s.groupSettingsPage(), s.diffFragment(), s.pointPage(),
		s.restorePage(), s.machineRestorePage(), s.clonePage(), s.filesPage(),
		s.versionsFragment(), s.machineVersionsFragment(),
		s.machineFilesPage(), s.retireFragment(), s.enrollPage(), s.reportPage(), s.defaultsFragment(),
		s.clusterPage(), s.pairPage(), s.migrationsPage(), s.migrationPage(), s.jobsPage(), s.eventsPage(), s.auditPage(), s.olderAudit(),
		s.settingsPage(), s.passwordPage(), s.systemPage(), s.failoverPage(), s.manualPage(),
		s.recoveryPage(), s.planPage(), s.runPage(), s.planEditorPage(), s.drillPage(), s.movePage(),
		s.machinesPage(), s.machinePage(), s.protectPage(), s.restoreFragment(), s.failbackPage(),
	}
}
