setConnection('connecting', '')
follow()
followAccess()
setInterval(() => document.hidden || showTimesLeft(), 1000)
