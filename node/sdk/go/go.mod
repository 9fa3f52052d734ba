module pushrail

go 1.19
