package zmtp

// CheckEndpoint validates an endpoint without using it. Its errors wrap [ErrEndpoint].
func CheckEndpoint(endpoint string) error {
	_, _, err := splitEndpoint(endpoint)
	return err
}
