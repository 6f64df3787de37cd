import{n}from"./rolldown-runtime.js";import{a,c,r}from"./mantine.js";import{i,t}from"./react.js";import{$ as o,Z as s,c as e,d,et as l,u}from"./unsaved.js";var f=n(i(),1),p={title:`Connect`,why:`An S3 client needs the endpoint, an access key and path-style addressing.`,keys:`Replace ACCESS_KEY and SECRET_KEY with your access key. To give an application its own key, select “Create access key” in a bucket’s menu. The console then fills in these settings.`,endpoint:`S3 endpoint`,copyEndpoint:`Copy endpoint`,region:`Region`,copyRegion:`Copy region`,portUnknown:`The console cannot find the S3 port, probably because a container maps it to another number. Replace S3_PORT with that number.`,clients:`Clients`,copy:n=>`Copy settings for ${n}`},m=t(),h=o?l.publicS3??`${location.protocol}//${location.hostname}:S3_PORT`:s,g=o&&!l.publicS3;function _({id:n=`ACCESS_KEY`,secret:i=`SECRET_KEY`,bucket:t,prefix:o}){let[s,_]=f.useState(h),v=Object.entries(function(n,a,c,r,i){let[t,o]=[u,JSON.stringify],s=n=>i?t(`${n}${r}/${i}`):n+r,e=`Bucket=${o(r)}${i?`, Prefix=${o(i)}`:``}`;return{"AWS CLI":`export AWS_ACCESS_KEY_ID=${t(a)}
export AWS_SECRET_ACCESS_KEY=${t(c)}
export AWS_DEFAULT_REGION=${t(l.region)}
aws --endpoint-url ${t(n)} s3 ls${r?` ${s(`s3://`)}`:``}`,rclone:`rclone config create ostraka s3 provider=Other${r?` no_check_bucket=true`:``} \\
  endpoint=${t(n)} region=${t(l.region)} \\
  access_key_id=${t(a)} \\
  secret_access_key=${t(c)}
rclone ${r?`lsf ${s(`ostraka:`)}`:`lsd ostraka:`}`,boto3:`import boto3

s3 = boto3.client(
    "s3",
    endpoint_url=${o(n)},
    region_name=${o(l.region)},
    aws_access_key_id=${o(a)},
    aws_secret_access_key=${o(c)},
)
print(${r?`s3.list_objects_v2(${e}).get("Contents", [])`:`s3.list_buckets()["Buckets"]`})`}}(s.trim(),n,i,t,o));return m.jsxs(c,{gap:`sm`,children:[m.jsxs(`div`,{className:`o-endpoint`,children:[m.jsx(r,{label:p.endpoint,description:g&&p.portUnknown,value:s,onChange:n=>_(n.currentTarget.value),rightSection:m.jsx(d,{text:s,label:p.copyEndpoint}),classNames:{input:`o-mono`},readOnly:!g,spellCheck:!1}),m.jsx(r,{label:p.region,value:l.region,rightSection:m.jsx(d,{text:l.region,label:p.copyRegion}),classNames:{input:`o-mono`},readOnly:!0})]}),m.jsxs(a,{defaultValue:`0`,keepMounted:!1,children:[m.jsx(a.List,{"aria-label":p.clients,children:v.map(([n],c)=>m.jsx(a.Tab,{value:String(c),children:n},n))}),v.map(([n,c],r)=>m.jsx(a.Panel,{value:String(r),pt:6,children:m.jsx(e,{text:c,label:p.copy(n)})},n))]})]})}export{p as n,_ as t};