package api

// Site names the computers at one location. Its gateways may take over each other's VMs.
type Site struct {
	Name     string   `json:"name"`
	Gateways []string `json:"gateways,omitempty"`
	Nodes    []string `json:"nodes,omitempty"`
}

// SiteChange adds gateways and nodes to a site, which takes them out of any other site.
type SiteChange struct {
	Site
	Remove bool `json:"remove,omitempty" doc:"remove them from the site instead"`
}

// SiteList lists the sites by name.
type SiteList struct {
	Items []Site `json:"items"`
}
