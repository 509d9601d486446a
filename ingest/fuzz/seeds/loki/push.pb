

!{app="shop", "k8s.pod"="a \"b\""},
─Бо╙at="a\n" lvl=wrn
trace.idab,
─Бо╙ {"a":{"level":1},"level":"П÷≤─"}

{}
─Бо╙an ERROR