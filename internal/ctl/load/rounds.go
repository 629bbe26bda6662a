package load

import "slices"

// Alternate runs every turn once per round and returns the results of each turn, in the order of
// the rounds. Every second round runs backwards (a b, b a, a b), so that a machine which is
// speeding up or slowing down favours no turn.
func Alternate[T any](rounds int, turns ...func() (T, error)) ([][]T, error) {
	results := make([][]T, len(turns))
	for round := range rounds {
		for i := range turns {
			if round%2 == 1 {
				i = len(turns) - 1 - i
			}
			x, err := turns[i]()
			if err != nil {
				return nil, err
			}
			results[i] = append(results[i], x)
		}
	}
	return results, nil
}

// Column extracts one value from the result of each round.
func Column[T any](results []T, value func(T) float64) []float64 {
	values := make([]float64, len(results))
	for i, x := range results {
		values[i] = value(x)
	}
	return values
}

// Ratios divides each value by the yardstick's value of the same round. Division by zero gives 0.
func Ratios(values, yardstick []float64) []float64 {
	ratios := make([]float64, len(values))
	for i, v := range values {
		ratios[i] = over(v, yardstick[i])
	}
	return ratios
}

// Median returns the median of at least one value.
func Median(values []float64) float64 {
	v := slices.Sorted(slices.Values(values))
	return (v[(len(v)-1)/2] + v[len(v)/2]) / 2
}
