# Shortens the afternoon of monzo-2017 from 88 minutes to 12. The earlier acts stay as they are.
/^\[rare-event\]/,$ b
s/T14:07:00/T14:09:00/
s/"14:18:00"/"14:12:30"/
s/"14:26:00"/"14:13:00"/
s/"36m"/"2m"/
s/"14:37:00"/"14:16:00"/
s/"15:27:00"/"14:19:30"/
s/"15:31:00"/"14:20:00"/
s/T15:35:00/T14:21:00/
