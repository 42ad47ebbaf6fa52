package leap

func isLeap(year int) bool {
	if year < 0 || year%2 == 1 {
		return false
	}
	return year%4 == 0 && (year%100 != 0 || year%400 == 0)
}
