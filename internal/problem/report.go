package problem

import "time"

// ClusterProblem is a problem of one or more members of a cluster.
type ClusterProblem struct {
	Problem
	Members []string `json:"members,omitempty"` // sorted; nil in a list of one router's problems
}

// Report holds what is wrong now.
type Report struct {
	Own []Problem `json:"own"`

	// Cluster has the problems of all members, this one included. It is nil outside a cluster, and if the
	// gathering was local.
	Cluster []ClusterProblem `json:"cluster"`
}

// Widest returns the cluster's problems if the report has them, and otherwise the router's. The result is
// not nil.
func (r Report) Widest() []ClusterProblem {
	if r.Cluster != nil {
		return r.Cluster
	}
	all := make([]ClusterProblem, len(r.Own))
	for i, p := range r.Own {
		all[i].Problem = p
	}
	return all
}

// Health is HealthOf for the problems of Widest.
func (r Report) Health() string {
	var all []Problem
	for _, p := range r.Widest() {
		all = append(all, p.Problem)
	}
	return HealthOf(all)
}

// LinesOf returns one problem for each cause in a list, with the worst severity of that cause. The list has
// its errors first.
func LinesOf(all []ClusterProblem) (lines []ClusterProblem) {
	at := map[string]int{}
	for _, p := range all {
		i, isListed := at[p.Cause]
		switch {
		case !isListed || p.Cause == "": // Problems without a cause share no line.
			at[p.Cause] = len(lines)
			lines = append(lines, p)
		case p.Summary != "" || p.Also != "":
			p.Severity = lines[i].Severity
			lines[i] = p
		}
	}
	return lines
}

// EndedProblem is the last description of a problem that is over.
type EndedProblem struct {
	ClusterProblem
	Ended time.Time `json:"ended"`
}

// EndedProblems holds the problems that have ended within a period. Its slices are not nil.
type EndedProblems struct {
	Problems []EndedProblem `json:"problems"` // the one that began last comes first
	Gaps     []string       `json:"gaps"`     // a sentence for each router whose record does not cover the period
}
